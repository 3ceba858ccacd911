//! An image that is walked in pieces with a pause after each, for snapshots, which no request waits for (Java's snapshot
//! thread takes all the time it gets).
//!
//! A million znodes keep a processor busy for half a second, and the scheduler takes it from such a
//! thread only after some milliseconds: with all processors busy that is how long clients wait, many
//! times a second. A thread that rests gives way within a fraction of one. Lower priority would do
//! it too, but such a thread may be stopped with a lock of the allocator or of the file system that
//! those with a higher one need, and never gets done where they are always busy.

use std::thread;
use std::time::{Duration, Instant};

use proto::zk::acl::Acl;

use crate::ids::Zxid;
use crate::image::{Image, ImageNode, ImageSource, ZxidDigest};

/// Bytes between two rests: about a quarter of a millisecond.
const BYTES_BETWEEN_RESTS: usize = 128 << 10;
/// Bytes of a node in addition to path and data.
const STAT: usize = 76;
/// A rest is as long as the work before it, but no longer than this: that may have been a sync.
const MAX_REST: Duration = Duration::from_micros(500);

pub(super) struct ThrottledImage(pub(super) Image);

impl ImageSource for ThrottledImage {
    fn zxid(&self) -> Zxid {
        self.0.0.zxid()
    }

    fn digest(&self) -> Option<ZxidDigest> {
        self.0.0.digest()
    }

    fn sessions(&self, each: &mut dyn FnMut(i64, i32)) {
        self.0.0.sessions(each);
    }

    fn session_count(&self) -> usize {
        self.0.0.session_count()
    }

    fn acls(&self, each: &mut dyn FnMut(i64, &[Acl<'_>])) {
        self.0.0.acls(each);
    }

    fn acl_count(&self) -> usize {
        self.0.0.acl_count()
    }

    fn nodes(&self, each: &mut dyn FnMut(ImageNode<'_>)) {
        let mut bytes = 0;
        let mut begun = Instant::now();
        self.0.0.nodes(&mut |node| {
            bytes += STAT + node.path.len() + node.data.map_or(0, <[u8]>::len);
            each(node);
            if bytes >= BYTES_BETWEEN_RESTS {
                thread::sleep(begun.elapsed().min(MAX_REST));
                bytes = 0;
                begun = Instant::now();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::ImageSink;
    use crate::tree::{Database, EphemeralTypes};

    fn walk(image: &dyn ImageSource) -> Vec<(String, usize)> {
        let mut seen = Vec::new();
        image
            .nodes(&mut |node| seen.push((node.path.to_owned(), node.data.map_or(0, <[u8]>::len))));
        seen
    }

    #[test]
    fn a_paced_image_shows_the_same_nodes() {
        let mut database = Database::for_snapshot(EphemeralTypes::default(), true);
        for i in 0..3000 {
            let path = match i {
                0 => String::new(),
                i => format!("/n{i}"),
            };
            let node =
                ImageNode { path: &path, data: Some(&[7; 100]), acl: -1, stat: Default::default() };
            database.node(node).unwrap();
        }
        database.finish_load(Zxid(9));
        let image = database.image();
        let paced = ThrottledImage(image.clone());
        assert_eq!(walk(&paced), walk(&*image.0));
        assert_eq!(paced.zxid(), Zxid(9));
        assert_eq!(paced.digest(), image.0.digest());
    }
}
