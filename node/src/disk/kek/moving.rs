//! A KEK on its way from files into a token. A rotation creates its generation in the token, and destroys the files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use zeroize::Zeroizing;

use super::provider::RECORD_KEY_LEN;
use super::{FileKek, KekError, KekGeneration, KekProvider, WrappedKey, file_kek};

pub(crate) struct MovingKek<T> {
    pub(crate) directory: PathBuf,
    pub(crate) token: T,
}

impl<T: KekProvider> MovingKek<T> {
    fn files(&self) -> Result<BTreeMap<KekGeneration, PathBuf>, KekError> {
        FileKek::files(&self.directory).map(BTreeMap::from_iter)
    }

    fn with<R>(
        &self,
        generation: KekGeneration,
        act: impl FnOnce(&dyn KekProvider) -> Result<R, KekError>,
    ) -> Result<R, KekError> {
        if self.files()?.contains_key(&generation) { act(&FileKek::open(&self.directory)?) } else { act(&self.token) }
    }
}

impl<T: KekProvider> KekProvider for MovingKek<T> {
    fn generations(&self) -> Result<BTreeSet<KekGeneration>, KekError> {
        Ok(self.files()?.into_keys().chain(self.token.generations()?).collect())
    }

    fn create(&self, above: KekGeneration) -> Result<KekGeneration, KekError> {
        self.token.create(self.files()?.into_keys().fold(above, Ord::max))
    }

    fn wrap(
        &self,
        generation: KekGeneration,
        key: &[u8; RECORD_KEY_LEN],
        context: &[u8],
    ) -> Result<WrappedKey, KekError> {
        self.with(generation, |kek| kek.wrap(generation, key, context))
    }

    fn unwrap(
        &self,
        generation: KekGeneration,
        wrapped: &WrappedKey,
        context: &[u8],
    ) -> Result<Zeroizing<[u8; RECORD_KEY_LEN]>, KekError> {
        self.with(generation, |kek| kek.unwrap(generation, wrapped, context))
    }

    fn check_writable(&self) -> Result<(), KekError> {
        self.token.check_writable()
    }

    fn proves_destruction(&self) -> bool {
        false
    }

    fn destroy(&self, generation: KekGeneration) -> Result<(), KekError> {
        match self.files()?.get(&generation) {
            Some(_) if self.generations()?.last() == Some(&generation) => Err(KekError::Current { generation }),
            Some(path) => file_kek::shred(path),
            None => self.token.destroy(generation),
        }
    }
}
