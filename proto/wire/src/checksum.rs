//! CRC-32C, the checksum of Kafka's record batches and of the backups.

#[inline]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc32c_append(0, bytes)
}

/// Continues the checksum `crc` of earlier bytes.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    #[cfg(target_arch = "aarch64")]
    if let Some(crc) = arm::append(crc, bytes) {
        return crc;
    }
    #[cfg(target_arch = "x86_64")]
    if let Some(crc) = x86::append_short(crc, bytes) {
        return crc;
    }
    crc32c::crc32c_append(crc, bytes)
}

/// The crate `crc32c` first aligns its input byte by byte, and divides it into streams. Neither pays for a sensor's batch.
#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code, reason = "the instructions are optional in x86-64")]
mod x86 {
    use std::arch::x86_64::{_mm_crc32_u8, _mm_crc32_u64};

    /// From this length on, the crate computes three streams at once.
    const LONG_BYTES: usize = 768;

    /// Returns `None` for a long input, and on a processor without the instructions.
    pub(super) fn append_short(crc: u32, bytes: &[u8]) -> Option<u32> {
        if bytes.len() >= LONG_BYTES {
            return None;
        }
        // SAFETY: the processor has the extension.
        is_x86_feature_detected!("sse4.2").then(|| unsafe { append_words(crc, bytes) })
    }

    #[target_feature(enable = "sse4.2")]
    fn append_words(crc: u32, mut bytes: &[u8]) -> u32 {
        let mut wide = u64::from(!crc);
        while let Some((word, rest)) = bytes.split_first_chunk() {
            wide = _mm_crc32_u64(wide, u64::from_le_bytes(*word));
            bytes = rest;
        }
        let mut crc = wide as u32;
        for &byte in bytes {
            crc = _mm_crc32_u8(crc, byte);
        }
        !crc
    }
}

/// On ARM the crate `crc32c` calls a function for each 8 bytes. Crates that fold with carry-less multiplication need an
/// extension that a Raspberry Pi 4 lacks.
#[cfg(target_arch = "aarch64")]
#[allow(unsafe_code, reason = "the instructions are optional in ARMv8.0")]
mod arm {
    use std::arch::aarch64::{__crc32cb, __crc32cd};
    use std::arch::is_aarch64_feature_detected;

    /// Returns `None` on a processor without the instructions.
    pub(super) fn append(crc: u32, bytes: &[u8]) -> Option<u32> {
        // SAFETY: the processor has the extension.
        is_aarch64_feature_detected!("crc").then(|| unsafe { append_words(crc, bytes) })
    }

    #[target_feature(enable = "crc")]
    fn append_words(crc: u32, mut bytes: &[u8]) -> u32 {
        let mut crc = !crc;
        while let Some((word, rest)) = bytes.split_first_chunk() {
            crc = __crc32cd(crc, u64::from_le_bytes(*word));
            bytes = rest;
        }
        for &byte in bytes {
            crc = __crc32cb(crc, byte);
        }
        !crc
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_length_and_alignment_has_the_checksum_of_the_standard() {
        // The check value of CRC-32/ISCSI.
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        let bytes: Vec<u8> = (0..1000u32).map(|n| (n * 37) as u8).collect();
        for split in 0..bytes.len() {
            let (first, second) = bytes.split_at(split);
            let whole = crc32c_append(crc32c(first), second);
            assert_eq!(whole, crc32c::crc32c(&bytes), "{split}");
        }
    }
}
