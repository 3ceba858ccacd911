//! The two images: built, checked, unpacked and loaded once for all tests of a process.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use harness::proc::{binary, repo_root, run, target_dir};
use serde_json::Value;

use super::docker::Docker;

pub(crate) static IMAGES: LazyLock<Images> = LazyLock::new(Images::prepare);

pub(crate) struct Images {
    pub(crate) unpacked: Vec<Image>,
    pub(crate) docker: Result<Docker, String>,
}

impl Images {
    fn prepare() -> Self {
        let dir = process_dir(&target_dir());
        let built = tempfile::tempdir_in(&dir).unwrap();
        let archives = archives(built.path());
        assert_eq!(archives.len(), 2, "{archives:?}");
        let unpacked: Vec<Image> = (archives.iter().enumerate())
            .map(|(at, archive)| Image::unpack(archive, &dir.join(format!("image{at}"))))
            .collect();

        let docker = Docker::start();
        if let Ok(docker) = &docker {
            for archive in &archives {
                let load = ["docker", "load", "--input", archive.to_str().unwrap()];
                run(docker.command(&load), b"").success();
            }
            docker.shell("docker network create --subnet=10.77.0.0/24 --gateway=10.77.0.254 hosts");
        }
        Self { unpacked, docker }
    }
}

/// Creates a folder for this process below `parent`. A static is never dropped, so the next process removes the folder.
fn process_dir(parent: &Path) -> PathBuf {
    let all = parent.join("zktest-images");
    for entry in fs::read_dir(&all).into_iter().flatten().flatten() {
        if !Path::new("/proc").join(entry.file_name()).exists() {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    let dir = all.join(std::process::id().to_string());
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).unwrap();
    dir
}

/// Returns the archives in `TEST_IMAGES`, or builds them in `dir`.
fn archives(dir: &Path) -> Vec<PathBuf> {
    let given = std::env::var_os("TEST_IMAGES").map(|folder| repo_root().join(folder));
    let folder = given.unwrap_or_else(|| {
        let mut pack = Command::new(repo_root().join("scripts/package.sh"));
        pack.env("PACKAGE_BINARIES", binary("zk-server").parent().unwrap());
        pack.env("PACKAGE_DIR", dir).arg("image");
        crate::packages::run_slow(pack);
        dir.to_owned()
    });
    let files = fs::read_dir(folder).unwrap().flatten();
    let mut files: Vec<PathBuf> = files.map(|entry| entry.path()).collect();
    files.retain(|file| is_oci(file) || file.to_string_lossy().ends_with(".docker.tar"));
    files
}

/// Whether the archive is an OCI layout. The images of the Dockerfile have only Docker's format.
fn is_oci(archive: &Path) -> bool {
    archive.to_string_lossy().ends_with(".oci.tar")
}

fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

fn untar(archive: &Path, folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-xpf").arg(archive).arg("-C").arg(folder);
    run(tar, b"").success();
}

fn texts(list: &Value) -> Vec<String> {
    serde_json::from_value(list.clone()).unwrap()
}

/// Returns the path of a blob in the layout, after a check of its size and its digest.
fn blob(layout: &Path, descriptor: &Value) -> String {
    let digest = descriptor["digest"].as_str().unwrap();
    let path = format!("blobs/{}", digest.replace(':', "/"));
    let file = layout.join(&path);
    assert_eq!(descriptor["size"], file.metadata().unwrap().len());
    let mut sum = Command::new("sha256sum");
    sum.arg(file);
    assert_eq!(digest, format!("sha256:{}", &run(sum, b"").success()[..64]));
    path
}

/// Checks that the OCI layout describes the same image as Docker's manifest.
fn check_oci_layout(layout: &Path, docker: &Value, config: &Value) {
    let version = read_json(&layout.join("oci-layout"));
    assert_eq!(version["imageLayoutVersion"], "1.0.0");

    let entry = &read_json(&layout.join("index.json"))["manifests"][0];
    let manifest = read_json(&layout.join(blob(layout, entry)));
    assert_eq!(config["architecture"], entry["platform"]["architecture"]);
    assert_eq!(docker["Config"], blob(layout, &manifest["config"]));

    let layers = manifest["layers"].as_array().unwrap();
    assert_eq!(layers.len(), texts(&docker["Layers"]).len());
    for (at, layer) in layers.iter().enumerate() {
        assert_eq!(config["rootfs"]["diff_ids"][at], layer["digest"]);
        assert_eq!(docker["Layers"][at], blob(layout, layer));
    }
}

pub(crate) struct Image {
    pub(crate) tag: String,
    pub(crate) platform: String,
    pub(crate) root: PathBuf,
    pub(crate) config: Value,
}

impl Image {
    /// Returns the folders that the image declares as volumes, in order.
    pub(crate) fn volumes(&self) -> Vec<&str> {
        let declared = self.config["Volumes"].as_object().unwrap();
        declared.keys().map(String::as_str).collect()
    }

    fn unpack(archive: &Path, dir: &Path) -> Self {
        let (layout, root) = (dir.join("layout"), dir.join("root"));
        untar(archive, &layout);
        let docker = &read_json(&layout.join("manifest.json"))[0];
        let config = read_json(&layout.join(docker["Config"].as_str().unwrap()));
        if is_oci(archive) {
            check_oci_layout(&layout, docker, &config);
        }

        for layer in texts(&docker["Layers"]) {
            untar(&layout.join(layer), &root);
        }
        fs::remove_dir_all(layout).unwrap();
        let tag = texts(&docker["RepoTags"]).remove(0);
        let platform = format!("linux/{}", config["architecture"].as_str().unwrap());
        Self { tag, platform, root, config: config["config"].clone() }
    }
}
