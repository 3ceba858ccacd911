//! A model of a file system, which knows the present and the synced state of each file and folder.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use rustix::fs::{getxattr, listxattr};

use super::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    Kill,
    /// Only synced data, names and attributes stay.
    PowerCut,
    /// The journal has just committed all names, attributes and truncations. Only synced data stays.
    PowerCutAfterCommit,
}

impl Stop {
    pub(crate) const ALL: [Self; 3] = [Self::Kill, Self::PowerCut, Self::PowerCutAfterCommit];
}

#[derive(Clone, Default, PartialEq, Eq)]
struct Content {
    bytes: Vec<u8>,
    attributes: BTreeMap<String, Vec<u8>>,
    /// A folder has no time.
    modified: Option<SystemTime>,
}

impl Content {
    fn read(path: &Path) -> Self {
        let mut content = Self::default();
        if path.is_file() {
            content.bytes = fs::read(path).unwrap();
            content.modified = path.metadata().unwrap().modified().ok();
        }

        let mut names = [0u8; 256];
        let len = listxattr(path, &mut names[..]).unwrap_or(0);
        let names = String::from_utf8_lossy(&names[..len]);
        for name in names.split('\0').filter(|name| name.starts_with("user.")) {
            let mut value = [0u8; 256];
            let len = getxattr(path, name, &mut value[..]).unwrap();
            content.attributes.insert(name.to_owned(), value[..len].to_vec());
        }
        content
    }
}

/// The files and folders that a stop leaves, with each folder before its entries.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Image(Vec<(String, Arc<Content>)>);

impl Hash for Image {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let sizes = self.0.iter().map(|(name, content)| name.len() + content.bytes.len());
        hasher.write_usize(sizes.fold(0, |hash, size| hash.rotate_left(5) ^ size));
    }
}

impl std::fmt::Debug for Image {
    fn fmt(&self, out: &mut std::fmt::Formatter) -> std::fmt::Result {
        self.0.iter().try_for_each(|(name, content)| write!(out, "{name}:{} ", content.bytes.len()))
    }
}

impl Image {
    pub(crate) fn has_name_with_end(&self, end: &str) -> bool {
        self.0.iter().any(|(name, _)| name.ends_with(end))
    }

    pub(crate) fn without(&self, is_dropped: fn(&str) -> bool) -> Self {
        Self(self.0.iter().filter(|(name, _)| !is_dropped(name)).cloned().collect())
    }

    /// Replaces the content of a folder with this image.
    pub(crate) fn restore(&self, root: &Path) {
        for entry in fs::read_dir(root).unwrap() {
            fs::remove_dir_all(entry.unwrap().path()).unwrap();
        }
        for (name, content) in &self.0 {
            let path = root.join(name);
            if let Some(time) = content.modified {
                let mut file = File::create(&path).unwrap();
                file.write_all(&content.bytes).unwrap();
                file.set_modified(time).unwrap();
            } else {
                fs::create_dir(&path).unwrap();
            }
            for (name, value) in &content.attributes {
                setxattr(&path, name.as_str(), value, XattrFlags::empty()).unwrap();
            }
        }
    }
}

#[derive(Clone, Default)]
struct Version {
    content: Arc<Content>,
    /// The index of each inode in a folder.
    entries: BTreeMap<String, usize>,
}

#[derive(Default)]
struct Inode {
    live: Version,
    synced: Version,
    /// The synced bytes that no truncation has removed.
    stable_len: usize,
}

impl Inode {
    fn sync(&mut self) {
        self.synced = self.live.clone();
        self.stable_len = self.live.content.bytes.len();
    }

    fn version_after(&self, stop: Stop) -> &Version {
        if stop == Stop::PowerCut { &self.synced } else { &self.live }
    }
}

pub(super) struct Disk {
    root: PathBuf,
    /// The first one is the root.
    inodes: Vec<Inode>,
    /// The present images, until the next change.
    moment: Option<Moment>,
}

impl Disk {
    pub(super) fn new(root: &Path, image: &Image) -> Self {
        let mut disk = Self { root: root.to_owned(), inodes: vec![Inode::default()], moment: None };
        for (name, content) in &image.0 {
            disk.inode_at(&root.join(name)).live.content = content.clone();
        }
        disk.inodes.iter_mut().for_each(Inode::sync);
        disk
    }

    /// Returns an inode for a change, and creates the missing ones on its path.
    fn inode_at(&mut self, path: &Path) -> &mut Inode {
        self.moment = None;
        let mut index = 0;
        for name in path.to_str().unwrap()[self.root.as_os_str().len()..].split('/').skip(1) {
            let unused = self.inodes.len();
            index = *self.inodes[index].live.entries.entry(name.to_owned()).or_insert(unused);
            if index == unused {
                self.inodes.push(Inode::default());
            }
        }
        &mut self.inodes[index]
    }

    /// Takes the present content of a file or a folder from the real disk.
    pub(super) fn read(&mut self, path: &Path) {
        let content = Content::read(path);
        let inode = self.inode_at(path);
        if inode.synced.content.modified.is_none() {
            Arc::make_mut(&mut inode.synced.content).modified = content.modified;
        }
        inode.stable_len = inode.stable_len.min(content.bytes.len());
        inode.live.content = Arc::new(content);
    }

    pub(super) fn sync(&mut self, path: &Path, with_attributes: bool) {
        let inode = self.inode_at(path);
        let attributes = inode.synced.content.attributes.clone();
        inode.sync();
        if !with_attributes {
            Arc::make_mut(&mut inode.synced.content).attributes = attributes;
        }
    }

    /// Lets a name lead to an inode or to nothing, and returns its former inode.
    pub(super) fn set_entry(&mut self, path: &Path, inode: Option<usize>) -> Option<usize> {
        let name = path.file_name().unwrap().to_str().unwrap();
        let entries = &mut self.inode_at(path.parent().unwrap()).live.entries;
        match inode {
            Some(inode) => entries.insert(name.to_owned(), inode),
            None => entries.remove(name),
        }
    }

    /// Follows a rename or an exchange on the real disk.
    pub(super) fn rename(&mut self, from: &Path, to: &Path) {
        let moved = self.set_entry(from, None);
        let replaced = self.set_entry(to, moved);
        if from != to && from.exists() {
            self.set_entry(from, replaced);
        }
    }

    pub(super) fn moment(&mut self) -> Moment {
        let moment = self.moment.take().unwrap_or_else(|| {
            Stop::ALL.map(|stop| {
                let mut image = Image::default();
                self.add_entries(&self.inodes[0], "", stop, &mut image);
                Arc::new(image)
            })
        });
        self.moment.insert(moment).clone()
    }

    fn add_entries(&self, folder: &Inode, prefix: &str, stop: Stop, image: &mut Image) {
        for (name, index) in &folder.version_after(stop).entries {
            let inode = &self.inodes[*index];
            let mut content = inode.version_after(stop).content.clone();
            if stop == Stop::PowerCutAfterCommit && inode.stable_len < content.bytes.len() {
                Arc::make_mut(&mut content).bytes.truncate(inode.stable_len);
            }

            let is_folder = content.modified.is_none();
            image.0.push((prefix.to_owned() + name, content));
            if is_folder {
                self.add_entries(inode, &format!("{prefix}{name}/"), stop, image);
            }
        }
    }
}
