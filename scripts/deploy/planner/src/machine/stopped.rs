//! Finds a stopped server whose files are not where the package has them, by a configuration that names data.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

use super::read_file;
use super::servers::find_data;
use crate::facts::StoppedServer;
use crate::settings::Settings;

/// The folders into which people unpack or install a server.
pub(super) const USUAL_FOLDERS: [&str; 6] =
    ["/home", "/root", "/opt", "/srv", "/etc", "/usr/local"];
/// Levels below a usual folder, as in `/home/pi/Downloads/lab/confluent/etc/kafka`.
const MAX_DEPTH: usize = 6;
/// Names that one search reads. It takes the upper levels first.
const MAX_ENTRIES: usize = 100_000;
/// The practice servers of `quickstart.sh`, and folders of builds.
const SKIPPED_NAMES: [&str; 4] = ["quickstart-data", "target", "node_modules", "site-packages"];
const DATA_KEYS: [&str; 4] = ["log.dirs", "log.dir", "dataDir", "dataLogDir"];

/// Returns the first configuration below `roots` that has data outside of `known_folders`. The search follows no link, and
/// passes over files that it cannot read: any user may have put them there.
pub(super) fn find_stopped_server(
    roots: &[&str],
    known_folders: &[String],
) -> Option<StoppedServer> {
    let mut folders: VecDeque<_> = roots.iter().map(|root| (PathBuf::from(root), 0)).collect();
    let mut entries_left = MAX_ENTRIES;

    while let Some((folder, depth)) = folders.pop_front() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            entries_left = entries_left.checked_sub(1)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let Ok(kind) = entry.file_type() else { continue };
            if name.starts_with('.') || SKIPPED_NAMES.contains(&name.as_str()) {
                continue;
            }

            if kind.is_dir() && depth < MAX_DEPTH {
                folders.push_back((entry.path(), depth + 1));
            } else if kind.is_file()
                && (name.ends_with(".properties") || name.ends_with(".cfg"))
                && let Some(server) = read_server(&entry.path(), known_folders)
            {
                return Some(server);
            }
        }
    }
    None
}

fn read_server(file: &Path, known_folders: &[String]) -> Option<StoppedServer> {
    let config = file.to_str()?;
    let text = read_file(config).ok()??;
    let settings = Settings::parse(config, &text).ok()?;

    // A relative path began where the server was started, which is usually one of the folders above its file.
    let mut folders = Vec::new();
    let lists = DATA_KEYS.iter().filter_map(|key| settings.get(key));
    for written in lists.flat_map(|list| list.split(',')) {
        for start in file.ancestors().skip(1) {
            folders.push(start.join(written.trim()).display().to_string());
        }
    }
    folders.dedup();
    folders.retain(|folder| !known_folders.contains(folder));

    let data = folders.chunks(1).find_map(|folder| find_data(folder).ok()?)?;
    Some(StoppedServer { config: config.to_owned(), data })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clone_of_this_repository_is_no_stopped_server() {
        let clone = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
        assert_eq!(find_stopped_server(&[clone], &[]), None);
    }

    #[test]
    fn only_a_configuration_with_data_is_a_stopped_server() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().to_str().unwrap();
        let write = |name: &str, text: &str| {
            let path = home.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };

        write("pi/kafka/config/server.properties", &format!("log.dirs=/nowhere, {root}/records"));
        write("pi/kafka/config/zoo.cfg", "dataDir=znodes");
        write("pi/backup/meta.properties", "broker.id=1");
        assert_eq!(find_stopped_server(&[root], &[]), None);

        write("records/meta.properties", "broker.id=1");
        let found = find_stopped_server(&[root], &[]).unwrap();
        assert_eq!(found.config, format!("{root}/pi/kafka/config/server.properties"));
        let known = [format!("{root}/records")];
        assert_eq!(find_stopped_server(&[root], &known), None);

        write("pi/kafka/znodes/version-2/log.1", "");
        let found = find_stopped_server(&[root], &known).unwrap();
        assert_eq!(found.data, format!("{root}/pi/kafka/znodes/version-2/log.1"));
    }
}
