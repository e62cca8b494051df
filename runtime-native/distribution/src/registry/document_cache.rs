//! Keeps manifests and image configurations in memory, so that checking a tag that has not moved takes only a HEAD request.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use creel_image::Descriptor;

use super::error::Result;
use super::manifest::Manifest;
use super::repository::Repository;

const MAX_BYTES: usize = 4 << 20;
const MAX_DOCUMENTS: usize = 1024;

/// Verified documents by repository and digest. Repositories share none, because access is granted per repository.
#[derive(Default)]
pub struct DocumentCache {
    /// The least recently used first.
    entries: Mutex<VecDeque<Entry>>,
}

struct Entry {
    repository: String,
    descriptor: Descriptor,
    document: Bytes,
}

impl DocumentCache {
    /// The manifest or index of a tag or digest. Always asks the registry, which thereby checks the credentials.
    pub async fn resolve(&self, repository: &Repository, tag_or_digest: &str) -> Result<Manifest> {
        if let Some(head) = repository.describe(tag_or_digest).await?
            && (!tag_or_digest.contains(':') || head.digest.as_str() == tag_or_digest)
            && let Some(known) = self.get(repository, &head)
        {
            return Ok(known);
        }
        self.download(repository, tag_or_digest).await
    }

    /// A manifest that a resolved index lists.
    pub async fn manifest(&self, repository: &Repository, listed: &Descriptor) -> Result<Manifest> {
        match self.get(repository, listed) {
            Some(known) => Ok(known),
            None => self.download(repository, listed.digest.as_str()).await,
        }
    }

    /// A blob that a resolved manifest lists. At most `limit` bytes are downloaded.
    pub async fn blob(&self, repository: &Repository, listed: &Descriptor, limit: u64) -> Result<Bytes> {
        if let Some(known) = self.get(repository, listed) {
            return Ok(known.document);
        }
        let document = repository.read_blob(listed, limit).await?;
        self.insert(repository, listed, &document);
        Ok(document)
    }

    async fn download(&self, repository: &Repository, tag_or_digest: &str) -> Result<Manifest> {
        let manifest = repository.manifest(tag_or_digest).await?;
        self.insert(repository, &manifest.descriptor, &manifest.document);
        Ok(manifest)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, repository: &Repository, wanted: &Descriptor) -> Option<Manifest> {
        let mut entries = self.lock();
        let entry = take(&mut entries, &repository.name(), wanted)?;
        let found = Manifest {
            descriptor: entry.descriptor.clone(),
            document: entry.document.clone(),
        };
        entries.push_back(entry);
        Some(found)
    }

    fn insert(&self, repository: &Repository, descriptor: &Descriptor, document: &[u8]) {
        if document.len() > MAX_BYTES {
            return;
        }
        let repository = repository.name();
        let mut entries = self.lock();
        take(&mut entries, &repository, descriptor);
        entries.push_back(Entry {
            repository,
            descriptor: descriptor.clone(),
            // The response's buffer may be much larger.
            document: Bytes::copy_from_slice(document),
        });
        let mut bytes: usize = entries.iter().map(|entry| entry.document.len()).sum();
        while (bytes > MAX_BYTES || entries.len() > MAX_DOCUMENTS)
            && let Some(oldest) = entries.pop_front()
        {
            bytes -= oldest.document.len();
        }
    }
}

fn take(entries: &mut VecDeque<Entry>, repository: &str, wanted: &Descriptor) -> Option<Entry> {
    let position = entries.iter().position(|entry| {
        entry.descriptor.digest == wanted.digest
            && entry.descriptor.media_type == wanted.media_type
            && entry.repository == repository
    })?;
    entries.remove(position)
}
