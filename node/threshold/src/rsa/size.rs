//! The lengths that follow from the length of a modulus.

/// The lengths of RSA keys that sites hold together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum KeySize {
    /// 2048 bits.
    Rsa2048,
    /// 3072 bits.
    Rsa3072,
    /// 4096 bits.
    Rsa4096,
    /// 512 bits, so that this crate's tests can generate hundreds of keys.
    #[cfg(test)]
    Short,
}

impl KeySize {
    /// All of them, the shortest first.
    pub const ALL: [Self; 3] = [Self::Rsa2048, Self::Rsa3072, Self::Rsa4096];

    /// The size whose modulus has this many bits, if there is one.
    #[must_use]
    pub fn from_bits(bits: usize) -> Option<Self> {
        Self::ALL.into_iter().find(|size| 8 * size.bytes() == bits)
    }

    /// Bits of the modulus.
    #[must_use]
    pub const fn bits(self) -> u32 {
        match self {
            Self::Rsa2048 => 2048,
            Self::Rsa3072 => 3072,
            Self::Rsa4096 => 4096,
            #[cfg(test)]
            Self::Short => 512,
        }
    }

    /// Bytes of the modulus, of a signature, and of everything else that is computed modulo it.
    #[must_use]
    pub const fn bytes(self) -> usize {
        (self.bits() / 8) as usize
    }

    /// Bits of a dealt share. All of them together hide d but for its public part.
    pub(super) const fn dealt_bits(self) -> u32 {
        self.bits() / 2 + 129
    }

    /// Bits that a share, and the sum of the shares that a signer uses, may have. The room above a dealt share is for
    /// refreshes.
    pub(super) const fn share_bits(self) -> u32 {
        self.dealt_bits() + 23
    }

    /// Bytes of a share at rest and in a repair.
    pub(super) const fn share_bytes(self) -> usize {
        (self.share_bits() / 8) as usize
    }

    /// Bits of the secret exponent that a proof hides its answer with: 128 for the challenge and 128 to hide the sum.
    pub(super) const fn nonce_bits(self) -> u32 {
        self.share_bits() + 256
    }

    /// Bits that the answer of a proof may have.
    pub(super) const fn answer_bits(self) -> u32 {
        self.nonce_bits() + 1
    }

    /// Bytes of the answer of a proof.
    pub(super) const fn answer_bytes(self) -> usize {
        self.answer_bits().div_ceil(8) as usize
    }
}
