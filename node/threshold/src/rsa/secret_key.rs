//! Whole RSA keys, which only the officers' tool ever has: reading, making, and refusing weak ones.

use crypto_bigint::modular::{BoxedMontyForm, BoxedMontyParams};
use crypto_bigint::{BoxedUint, ConcatenatingMul as _, Limb, NonZero, Resize as _, Word};
use crypto_primes::hazmat::{SetBits, SmallFactorsSieveFactory};
use crypto_primes::{Flavor, is_prime, sieve_and_find};
use pkcs1::RsaPrivateKey;
use pkcs1::der::Decode as _;
use pkcs8::PrivateKeyInfo;
use rand_core::CryptoRngCore;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::group::EXPONENT;
use super::number::{Secret, integer, significant};
use super::public_key::PublicKey;
use super::size::KeySize;

/// The two primes of an RSA key.
///
/// # Security
/// It is wiped when it is dropped, and cannot be printed or copied. The search for primes leaves rejected and
/// accepted candidates in freed memory, so a tool that has held a key should end soon after.
pub struct SecretKey {
    primes: [Secret; 2],
    public: PublicKey,
}

impl ZeroizeOnDrop for SecretKey {}

/// A key that must not be imported, and why.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SecretKeyError {
    /// The file is something else, or is still encrypted.
    #[error(
        "this is no unencrypted RSA key: PKCS#8 or PKCS#1 in DER is read here; decrypt the file first if it has a password"
    )]
    Unreadable,
    /// Three primes or more.
    #[error("the key has more than two primes, and such keys are not held here: have a new key made")]
    MorePrimes,
    /// Another exponent.
    #[error("the key's public exponent is not 65537: have a new key made")]
    Exponent,
    /// The modulus in the file is not the product of the primes in the file.
    #[error("the file contradicts itself: its modulus is not the product of its primes. It is damaged; use a backup")]
    Contradiction,
    /// Another length.
    #[error("a key of {0} bits is not held here: have one of 2048, 3072 or 4096 bits made")]
    Length(usize),
    /// Primes of different lengths make a key that is easier to factor.
    #[error("one of the key's primes is longer than the other, which makes the key weaker: have a new key made")]
    UnequalPrimes,
    /// N is a square.
    #[error("both primes of the key are the same, so that anybody can compute them: replace this key at once")]
    SamePrime,
    /// A factor that can be factored.
    #[error(
        "a number that should be prime is not: the file is damaged, or bad software made the key. Use a backup, or replace the key"
    )]
    NotPrime,
    /// There is no d.
    #[error("the key does not work with the public exponent 65537: have a new key made")]
    NoInverse,
    /// Made by a library of Infineon (CVE-2017-15361).
    #[error(
        "the key was made by a chip with the ROCA flaw (CVE-2017-15361), so that others can compute it: replace this key at once"
    )]
    Roca,
    /// Fermat's method finds them.
    #[error("the key's primes are so near to each other that anybody can compute them: replace this key at once")]
    NearPrimes,
}

/// Primes that Fermat's method finds within so many steps count as near to each other.
const FERMAT_STEPS: u64 = 100;

impl SecretKey {
    /// Takes the two primes, big-endian. Their product has to be the modulus of the certificate: compare
    /// [`Self::public_key`] with it.
    ///
    /// Keys of Debian's broken generator (CVE-2008-0166) are not recognized: the list of them is no part of this
    /// program. For keys from 2006 to 2008 use a tool that has it. [`Self::shares_prime_with`] is a check of its own.
    pub fn from_primes(p: &[u8], q: &[u8]) -> Result<Self, SecretKeyError> {
        let ((p, p_bits), (q, q_bits)) = (significant(p), significant(q));
        if p_bits != q_bits {
            return Err(SecretKeyError::UnequalPrimes);
        }
        let size = KeySize::from_bits(2 * p_bits).ok_or(SecretKeyError::Length(2 * p_bits))?;
        let primes = [p, q].map(|prime| Zeroizing::new(integer(prime, size.bits() / 2)));
        let [p, q] = &primes;
        if p == q {
            return Err(SecretKeyError::SamePrime);
        }
        if !primes.iter().all(|prime| is_prime(Flavor::Any, &**prime)) {
            return Err(SecretKeyError::NotPrime);
        }
        Self::from_checked_primes(primes)
    }

    fn from_checked_primes(primes: [Secret; 2]) -> Result<Self, SecretKeyError> {
        let product = primes[0].concatenating_mul(&*primes[1]);
        check_form(&primes, &product)?;
        // The product of two primes that are hardly long enough may be one bit shorter than a key.
        let public = PublicKey::from_modulus(&product.to_be_bytes());
        let public = public.map_err(|_| SecretKeyError::Length(product.bit_width_vartime() as usize))?;
        Ok(Self { primes, public })
    }

    /// Reads a key from an unencrypted PKCS#8 or PKCS#1 file in DER. Everything in it but N, e and the primes is
    /// ignored.
    pub fn from_der(der: &[u8]) -> Result<Self, SecretKeyError> {
        let inner = PrivateKeyInfo::from_der(der).ok().filter(|info| info.algorithm.oid == pkcs1::ALGORITHM_OID);
        let key = RsaPrivateKey::from_der(inner.map_or(der, |info| info.private_key))
            .map_err(|_| SecretKeyError::Unreadable)?;
        if key.other_prime_infos.is_some() {
            return Err(SecretKeyError::MorePrimes);
        }
        if key.public_exponent.as_bytes() != [1, 0, 1] {
            return Err(SecretKeyError::Exponent);
        }
        let read = Self::from_primes(key.prime1.as_bytes(), key.prime2.as_bytes())?;
        if read.public.modulus() == key.modulus.as_bytes() { Ok(read) } else { Err(SecretKeyError::Contradiction) }
    }

    /// Makes a new key. Its shares are all that is to be kept of it, so nobody ever has the key.
    #[must_use]
    pub fn generate(size: KeySize, rng: &mut impl CryptoRngCore) -> Self {
        loop {
            let primes = [(); 2].map(|()| Zeroizing::new(prime(size.bits() / 2, rng)));
            // One prime in 65,536 does not work with the exponent.
            if let Ok(made) = Self::from_checked_primes(primes) {
                return made;
            }
        }
    }

    /// The public key.
    #[must_use]
    pub const fn public_key(&self) -> &PublicKey {
        &self.public
    }

    /// Finds a key among others that has a prime in common with this one, so that anybody can compute both: replace
    /// both at once.
    ///
    /// `moduli` are big-endian, of any RSA keys; this key itself does not count. It costs one multiplication for
    /// each, so give all that are known.
    #[must_use]
    pub fn shares_prime_with(&self, moduli: &[impl AsRef<[u8]>]) -> Option<usize> {
        let own = self.public.group().modulus();
        let parameters = BoxedMontyParams::new_vartime(own.clone());
        let others = || {
            let read = moduli.iter().map(|modulus| BoxedUint::from_be_slice_vartime(modulus.as_ref()));
            read.enumerate().filter(|(_, other)| !other.is_zero().to_bool() && other != own.as_ref())
        };
        // The product of all of them has a factor of N if one of them has it. Factors that Montgomery's form adds
        // have none.
        let product = others().fold(BoxedMontyForm::one(&parameters), |product, (_, other)| {
            product.mul(&BoxedMontyForm::from_montgomery(other.rem_vartime(own.as_nz_ref()), &parameters))
        });
        let divides = |value: &BoxedUint| {
            self.primes
                .iter()
                .any(|prime| prime.as_nz_vartime().is_some_and(|prime| value.rem_vartime(prime).is_zero().to_bool()))
        };
        divides(product.as_montgomery())
            .then(|| others().find(|(_, other)| divides(other)).map(|(place, _)| place))
            .flatten()
    }

    pub(super) const fn primes(&self) -> &[Secret; 2] {
        &self.primes
    }
}

/// What two primes must not be like. They have the same length.
fn check_form(primes: &[Secret; 2], product: &BoxedUint) -> Result<(), SecretKeyError> {
    if primes.iter().any(|prime| residue(prime, Word::from(EXPONENT)) == 1) {
        return Err(SecretKeyError::NoInverse);
    }
    if primes.iter().any(|prime| has_roca_form(prime)) {
        return Err(SecretKeyError::Roca);
    }
    // Fermat's method looks for (p + q) / 2 upwards from the root of N.
    let width = product.bits_precision();
    let [p, q] = primes.each_ref().map(|prime| Zeroizing::new((&**prime).resize_unchecked(width)));
    let middle = Zeroizing::new(p.wrapping_add(&*q).shr(1));
    let reached = Zeroizing::new(middle.wrapping_sub(BoxedUint::from(FERMAT_STEPS)));
    if reached.wrapping_mul(&*reached) < *product { Err(SecretKeyError::NearPrimes) } else { Ok(()) }
}

fn residue(value: &BoxedUint, modulus: Word) -> Word {
    value.rem_limb(NonZero::new(Limb(modulus)).expect("no caller has the modulus zero")).0
}

/// Whether the prime is a power of 65537 modulo each of the first primes, as those of the flawed library are. One in
/// 2^28 others is.
fn has_roca_form(prime: &BoxedUint) -> bool {
    let odd_primes = (3..=167).filter(|number| (2..*number).all(|divisor| number % divisor != 0));
    odd_primes.into_iter().all(|modulus: Word| {
        let wanted = residue(prime, modulus);
        let powers = std::iter::successors(Some(1), |power| Some(power * Word::from(EXPONENT) % modulus));
        powers.take(modulus as usize).any(|power| power == wanted)
    })
}

/// A prime whose top two bits are set, so that the product of two has its full length.
fn prime(bits: u32, rng: &mut impl CryptoRngCore) -> BoxedUint {
    let sieve = SmallFactorsSieveFactory::new(Flavor::Any, bits, SetBits::TwoMsb).expect("the length allows primes");
    let found = sieve_and_find(&mut Random(rng), sieve, |_, candidate| is_prime(Flavor::Any, candidate));
    found.expect("the source cannot fail").expect("the sieve starts again until it finds one")
}

/// A random source of the workspace's generation, for the crate that finds primes.
struct Random<'a, R>(&'a mut R);

impl<R: CryptoRngCore> crypto_bigint::rand_core::TryRng for Random<'_, R> {
    type Error = std::convert::Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Self::Error> {
        Ok(self.0.next_u32())
    }

    fn try_next_u64(&mut self) -> Result<u64, Self::Error> {
        Ok(self.0.next_u64())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Self::Error> {
        self.0.fill_bytes(bytes);
        Ok(())
    }
}

impl<R: CryptoRngCore> crypto_bigint::rand_core::TryCryptoRng for Random<'_, R> {}
