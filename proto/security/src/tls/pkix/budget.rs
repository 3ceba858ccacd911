//! The work that one chain may cause. One thread does all handshakes of a port, so other clients wait meanwhile.

use super::Cause;

/// Signatures that are verified, on all paths together.
const MAX_SIGNATURES: usize = 40;
/// Comparisons of a name with a constraint. Each byte that is prepared for them counts as one.
const MAX_COMPARISONS: usize = 1 << 20;

pub(super) struct Budget {
    signatures: usize,
    comparisons: usize,
}

impl Budget {
    /// Allows one further signature for each trusted certificate that the chain names: only a signature tells authorities
    /// of one name apart.
    pub(super) fn new(anchors: usize) -> Self {
        Self { signatures: MAX_SIGNATURES + anchors, comparisons: MAX_COMPARISONS }
    }

    pub(super) fn spend_signature(&mut self) -> Result<(), Cause> {
        self.signatures = self.signatures.checked_sub(1).ok_or(Cause::TooManyPaths)?;
        Ok(())
    }

    pub(super) fn spend_comparisons(&mut self, count: usize) -> Result<(), Cause> {
        self.comparisons = self.comparisons.checked_sub(count).ok_or(Cause::TooManyNames)?;
        Ok(())
    }
}
