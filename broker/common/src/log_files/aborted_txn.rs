//! `OFFSET.txnindex`: the aborted transactions of a segment. Mirrors org.apache.kafka.storage.internals.log.AbortedTxn.

/// An aborted transaction, as the transaction index and the fetch response have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTxn {
    pub producer_id: i64,
    pub first_offset: i64,
    pub last_offset: i64,
    pub last_stable_offset: i64,
}

impl AbortedTxn {
    /// Size of an entry: the version, which is 0, and the fields.
    pub const BYTES: usize = 34;

    /// Parses a transaction index.
    pub fn parse_all(bytes: &[u8]) -> Vec<Self> {
        let field = |e: &[u8], i: usize| {
            let mut out = [0; 8];
            out.copy_from_slice(&e[2 + 8 * i..10 + 8 * i]);
            i64::from_be_bytes(out)
        };
        let entries = bytes.as_chunks::<{ Self::BYTES }>().0.iter().map(|e| Self {
            producer_id: field(e, 0),
            first_offset: field(e, 1),
            last_offset: field(e, 2),
            last_stable_offset: field(e, 3),
        });
        entries.collect()
    }

    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut entry = [0; Self::BYTES];
        let fields =
            [self.producer_id, self.first_offset, self.last_offset, self.last_stable_offset];
        for (i, field) in fields.into_iter().enumerate() {
            entry[2 + 8 * i..10 + 8 * i].copy_from_slice(&field.to_be_bytes());
        }
        entry
    }
}
