//! Watchers get every event, however slow they are, at a member and through the proxy.

mod batches;
mod consumers;
mod lag;
mod memory;
mod previous;
mod proxied;
mod reasons;
mod snapshots;
