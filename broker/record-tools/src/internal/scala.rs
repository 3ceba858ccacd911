//! The order in which Scala's mutable hash tables list what they hold: texts of Java's broker list members and
//! partitions so.

/// Texts with their keys' hashes, bucket by bucket. A table begins with 16 buckets and doubles before it is filled
/// to three quarters.
pub(super) fn in_table_order(items: impl Iterator<Item = (i32, String)>) -> Vec<String> {
    let mut items: Vec<(i32, String)> =
        items.map(|(hash, text)| (hash ^ (hash as u32 >> 16) as i32, text)).collect();
    let mut buckets = 16;
    while items.len() >= buckets / 4 * 3 {
        buckets *= 2;
    }
    items.sort_by_key(|(hash, _)| (*hash as u32 as usize % buckets, *hash));
    items.into_iter().map(|(_, text)| text).collect()
}

#[cfg(test)]
mod tests {
    use proto::java::text::hash_code;

    use super::*;

    #[test]
    fn buckets_follow_the_hash_of_java() {
        let order = |names: &[&str]| {
            let items = names.iter().map(|name| (hash_code(name), (*name).to_owned()));
            in_table_order(items).concat()
        };
        // 'a' is 97, the second of 16 buckets; 'p' is 112, the first
        assert_eq!(order(&["a", "b", "p"]), "pab");
        // with 'q', 113, it shares one
        assert_eq!(order(&["b", "q", "a"]), "aqb");
        // 12 names have 32 buckets
        let many = ["b", "c", "d", "e", "f", "g", "h", "i", "j", "q", "r", "a"];
        assert_eq!(order(&many), "abcdefghijqr");
    }
}
