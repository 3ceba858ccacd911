//! By how much the tree may still grow while too many disks are nearly full (`diskMinFreeBytes`).

use proto::zk::ErrorCode;

/// So that small changes go on: a broker's state becomes a digit longer, a consumer is registered.
const SPARE_BYTES: i64 = 1 << 20;

/// Bytes that are left. All that is wanted while the disks have room.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Growth(Option<i64>);

impl Growth {
    pub(crate) fn set_refused(&mut self, is_refused: bool) {
        if is_refused != self.is_refused() {
            self.0 = is_refused.then_some(SPARE_BYTES);
        }
    }

    fn is_refused(&self) -> bool {
        self.0.is_some()
    }

    /// Accounts for a change of `bytes` bytes. Bytes that a deletion frees can be used again.
    pub(crate) fn add(&mut self, bytes: i64) -> Result<(), ErrorCode> {
        if let Some(left) = &mut self.0 {
            if bytes > 0 && bytes > *left {
                return Err(ErrorCode::SystemError);
            }
            *left -= bytes;
        }
        Ok(())
    }
}
