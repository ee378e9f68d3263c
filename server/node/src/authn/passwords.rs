//! Password verification, which is slow by design, without delaying other requests.
//!
//! bcrypt runs on dedicated low-priority threads, a few at a time: a waiting login blocks no other request. Users take
//! turns, and when too many logins wait, those of a user who has one waiting are rejected. A verified password is cached as a digest under a per-process key, with the
//! hash it matched; so the next login costs microseconds, and a password change invalidates the entry. Logins queued
//! with the same password find the cached result when their turn comes.

use crate::{Error, overload::background::with_low_priority};
use oxetcd_admission::{ClientId, Permit, Pool};
use oxetcd_auth::password;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::oneshot;

/// Capacity of the cache of verified passwords, in users.
const CACHE_CAPACITY: usize = 16 << 10;
/// Maximum number of queued bcrypt jobs. Each takes 50 ms or more.
const MAX_QUEUED: usize = 1024;

type Mac = [u8; 32];

/// Checks and hashes passwords.
pub struct Passwords {
    cost: u32,
    key: [u8; 32],
    /// By user: the stored hash, and the digest of the password that matched it.
    verified: Mutex<HashMap<String, (Vec<u8>, Mac)>>,
    /// Limits the number of concurrent bcrypt threads.
    threads: Arc<Pool>,
    waiting: AtomicUsize,
}

/// Counts one queued job until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Passwords {
    pub(crate) fn new(cost: u32) -> Self {
        let threads = std::thread::available_parallelism().map_or(1, |count| count.get() / 2).max(1);
        let (key, verified, waiting) = (rand::random(), Mutex::default(), AtomicUsize::new(0));
        Passwords { cost, key, verified, threads: Pool::new(threads), waiting }
    }

    fn digest(&self, password: &str) -> Mac {
        let inner = Sha256::new().chain_update(self.key).chain_update(password).finalize();
        Sha256::new().chain_update(self.key).chain_update(inner).finalize().into()
    }

    /// Whether `password` matches `hash`, the stored hash of `user`.
    ///
    /// # Errors
    /// If the member is stopping or the queue is full.
    pub(crate) async fn verify(&self, user: &str, password: &str, hash: Vec<u8>) -> Result<bool, Error> {
        let digest = self.digest(password);
        if self.is_cached(user, &hash, &digest) {
            return Ok(true);
        }
        let permit = self.acquire(user).await?;
        if self.is_cached(user, &hash, &digest) {
            return Ok(true);
        }
        let (given, stored) = (password.to_owned(), hash.clone());
        let verified = run_bcrypt(permit, move || password::matches(&given, &stored)).await?;
        if verified {
            let mut cache = self.verified.lock();
            if cache.len() >= CACHE_CAPACITY && !cache.contains_key(user) {
                cache.clear();
            }
            cache.insert(user.to_owned(), (hash, digest));
        }
        Ok(verified)
    }

    fn is_cached(&self, user: &str, hash: &[u8], digest: &Mac) -> bool {
        self.verified
            .lock()
            .get(user)
            .is_some_and(|(known, mac)| *known == hash && constant_time_eq(mac, digest))
    }

    /// Hashes a new password.
    ///
    /// # Errors
    /// If the password is too long, the member is stopping or the queue is full.
    pub(crate) async fn hash_new(&self, password: String) -> Result<String, Error> {
        let (cost, permit) = (self.cost, self.acquire("").await?);
        let hashed = run_bcrypt(permit, move || password::hash(&password, cost)).await?;
        Ok(hashed?)
    }

    async fn acquire(&self, user: &str) -> Result<Permit, Error> {
        let user = ClientId::of(user);
        if self.waiting.fetch_add(1, Ordering::Relaxed) >= MAX_QUEUED && self.threads.is_waiting(user) {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            return Err(Error::TooManyRequests);
        }
        let _waiting = Waiting(&self.waiting);
        Ok(self.threads.acquire(user, 1).await)
    }
}

/// Runs `work` on its own thread. The permit is held until it finishes, even if the caller is gone.
async fn run_bcrypt<T: Send + 'static>(
    permit: Permit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let (sender, done) = oneshot::channel();
    let spawned = with_low_priority("password", move || {
        // The caller may be gone.
        let _ = sender.send(work());
        drop(permit);
    });
    spawned.map_err(Error::Spawn)?;
    done.await.map_err(|_| Error::Stopped)
}

/// Compares in constant time.
fn constant_time_eq(a: &Mac, b: &Mac) -> bool {
    a.iter().zip(b).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}
