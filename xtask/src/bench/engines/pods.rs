//! The data: copies of a pod that kube-apiserver has stored, or larger encrypted objects, in namespaces of
//! equal size.

use crate::paths;
use anyhow::{Context, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use std::fs;

const PREFIX: &str = "/registry/pods/";
/// Bytes of a pod that differ from all others: about its names, uids, addresses, times, container ids and
/// image digests.
const UNIQUE_BYTES: usize = 400;
/// The keys in a page of a list, as kube-apiserver asks for them.
const PER_NAMESPACE: usize = 500;
/// A value of a store that exceeds memory. With the size of a pod, the key index alone would take half of the
/// memory.
const LARGE_BYTES: usize = 20_000;
const LARGE_PER_NAMESPACE: usize = 100;

pub(super) struct Pods {
    pub(super) count: usize,
    /// `None` for large values.
    recorded: Option<Vec<u8>>,
}

impl Pods {
    pub(super) fn new(count: usize) -> Result<Pods> {
        Ok(Pods { count, recorded: Some(recorded_pod()?) })
    }

    /// Large values, of `bytes` together. They are random, or an engine that compresses would store less than
    /// the others.
    pub(super) fn filling(bytes: usize) -> Pods {
        Pods { count: bytes.div_ceil(LARGE_BYTES), recorded: None }
    }

    pub(super) fn namespaces(&self) -> usize {
        self.count.div_ceil(if self.recorded.is_some() { PER_NAMESPACE } else { LARGE_PER_NAMESPACE })
    }

    /// The prefix of the namespace that has pod `number`, and the number of its pods. Consecutive pods are in
    /// different namespaces, so a list reads records that were written far apart.
    pub(super) fn namespace(&self, number: usize) -> (String, usize) {
        let namespace = number % self.namespaces();
        (format!("{PREFIX}ns-{namespace:05}/"), (self.count - namespace).div_ceil(self.namespaces()))
    }

    pub(super) fn key(&self, number: usize) -> String {
        let name = fastrand::Rng::with_seed(number as u64).u64(..);
        format!("{}pod-{name:016x}", self.namespace(number).0)
    }

    pub(super) fn value(&self, random: &mut fastrand::Rng) -> Vec<u8> {
        let Some(recorded) = &self.recorded else {
            let mut value = vec![0; LARGE_BYTES];
            random.fill(&mut value);
            return value;
        };
        let mut value = recorded.clone();
        for part in value.chunks_mut(recorded.len() * 20 / UNIQUE_BYTES) {
            for byte in part.iter_mut().take(20) {
                *byte = random.alphanumeric() as u8;
            }
        }
        value
    }
}

fn recorded_pod() -> Result<Vec<u8>> {
    let objects = fs::read_to_string(paths::root().join("extras/kube/tests/kube/stored.jsonl"))?;
    let mut objects = objects.lines().flat_map(serde_json::from_str::<serde_json::Value>);
    let pod = objects.find(|object| object["key"].as_str().is_some_and(|key| key.starts_with(PREFIX)));
    Ok(BASE64_STANDARD.decode(pod.context("no recorded pod")?["stored"].as_str().unwrap_or_default())?)
}
