//! Password verification, which is slow by design, without delaying other requests.
//!
//! bcrypt runs on dedicated threads, a few at a time, so a waiting login blocks no other request. Users take
//! turns. When the queue is full, a login is rejected if its user already has another login in the queue.
//!
//! A verified password is cached as a digest under a per-process key, with the hash it matched. So the next
//! login costs microseconds, also if it is already queued, and a password change invalidates the entry.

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
/// By user: the stored hash, and the digest of the password that matched it.
type Verified = HashMap<String, (Vec<u8>, Mac)>;

/// Checks and hashes passwords.
pub(crate) struct Passwords {
    cost: u32,
    key: [u8; 32],
    verified: Arc<Mutex<Verified>>,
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
        let key = rand::random();
        let verified = Arc::default();
        let waiting = AtomicUsize::new(0);
        Passwords { cost, key, verified, threads: Pool::new(threads), waiting }
    }

    fn digest(&self, password: &str) -> Mac {
        let inner = Sha256::new().chain_update(self.key).chain_update(password).finalize();
        Sha256::new().chain_update(self.key).chain_update(inner).finalize().into()
    }

    /// Whether `password` matches `hash`, the stored hash of `user`. An empty password matches no hash, because
    /// anybody could give it.
    ///
    /// # Errors
    /// If the member is stopping or the queue is full.
    pub(crate) async fn verify(&self, user: &str, password: &str, hash: Vec<u8>) -> Result<bool, Error> {
        // To bcrypt, a password of zero bytes is the same as the empty one.
        if password.bytes().take(password::MAX_BYTES).all(|byte| byte == 0) {
            return Ok(false);
        }
        let digest = self.digest(password);
        if self.is_cached(user, &hash, &digest) {
            return Ok(true);
        }
        let permit = self.acquire(user).await?;
        if self.is_cached(user, &hash, &digest) {
            return Ok(true);
        }
        let user = user.to_owned();
        let given = password.to_owned();
        let cache = Arc::clone(&self.verified);
        // The thread fills the cache, so that a client whose login has timed out succeeds when it retries.
        let check = move || {
            let matches = password::matches(&given, &hash);
            if matches {
                let mut cache = cache.lock();
                if cache.len() >= CACHE_CAPACITY && !cache.contains_key(&user) {
                    cache.clear();
                }
                cache.insert(user, (hash, digest));
            }
            matches
        };
        self.run_bcrypt(permit, check).await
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
        let cost = self.cost;
        let permit = self.acquire("").await?;
        let hashed = self.run_bcrypt(permit, move || password::hash(&password, cost)).await?;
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

    /// Runs `work` on its own thread. The permit is held until it finishes, even if the caller is gone.
    async fn run_bcrypt<T: Send + 'static>(
        &self,
        permit: Permit,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, done) = oneshot::channel();
        let job = move || {
            // The caller may be gone.
            let _ = sender.send(work());
            drop(permit);
        };
        // A flood of logins must not slow other requests. But low priority also yields to other programs, and
        // on a busy machine a single login would take ten times as long.
        let spawned = if self.waiting.load(Ordering::Relaxed) > 0 {
            with_low_priority("password", job)
        } else {
            crate::tasks::job_thread("password", job).map(drop)
        };
        spawned.map_err(Error::Spawn)?;
        done.await.map_err(|_| Error::Panicked)
    }
}

/// Compares in constant time.
fn constant_time_eq(a: &Mac, b: &Mac) -> bool {
    a.iter().zip(b).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn an_abandoned_login_is_cached_if_its_password_is_correct() {
        let passwords = Passwords { threads: Pool::new(1), ..Passwords::new(8) };
        let hash = passwords.hash_new("secret".into()).await.unwrap().into_bytes();
        let until_idle = async || drop(passwords.acquire("other").await.unwrap());
        for (given, is_correct) in [("wrong", false), ("secret", true)] {
            until_idle().await;
            let _ = passwords.verify("alice", given, hash.clone()).now_or_never();
            until_idle().await;
            assert_eq!(passwords.is_cached("alice", &hash, &passwords.digest(given)), is_correct);
        }
    }

    #[tokio::test]
    async fn a_cached_login_admits_no_other_password_and_ends_with_its_hash() {
        let passwords = Passwords::new(4);
        let [old, new] = ["old", "new"].map(|text| password::hash(text, 4).unwrap().into_bytes());
        assert!(passwords.verify("alice", "old", old.clone()).await.unwrap());
        assert!(!passwords.verify("alice", "wrong", old).await.unwrap());
        assert!(!passwords.verify("alice", "old", new).await.unwrap());
    }

    #[test]
    fn digests_are_compared_in_every_byte() {
        for changed in 0..32 {
            assert!(!constant_time_eq(&[0; 32], &std::array::from_fn(|at| u8::from(at == changed))));
        }
    }
}
