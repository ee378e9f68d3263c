//! Which learners are meant to stay learners.

/// Whether a learner of this name is a *standby*: a copy at another site, which must not be promoted.
///
/// A standby's name begins with `standby`, as in `standby1`. A name that ends in a hyphen and a number does
/// not count, because Kubernetes names the pods of a StatefulSet that way. So `standby-etcd-1` is an ordinary
/// member of a cluster that is called `standby`.
pub fn is_standby(name: &str) -> bool {
    let is_pod = name.rsplit_once('-').is_some_and(|(_, ordinal)| ordinal.parse::<u32>().is_ok());
    name.starts_with("standby") && !is_pod
}
