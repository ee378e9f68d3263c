//! The database through its public interface.

mod durability;
mod folders;
mod full;
mod groups;
mod hooked;
mod leases;
mod model;
mod retention;
mod snapshots;
mod watches;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Polls until `condition` holds.
#[track_caller]
fn eventually(mut condition: impl FnMut() -> bool) {
    let began = std::time::Instant::now();
    while !condition() {
        assert!(began.elapsed().as_secs() < 120, "timed out");
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}
