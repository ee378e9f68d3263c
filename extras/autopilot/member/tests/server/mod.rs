//! `--autopilot` with real processes.

mod bootstrap;
mod data;
mod flags;
mod leader;
mod learners;
mod membership;
mod mixed;
mod replacement;
mod strangers;
mod unattended;
mod users;
