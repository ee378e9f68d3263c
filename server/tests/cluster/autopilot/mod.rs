//! `--autopilot` with real processes.

mod data;
mod flags;
mod founding;
mod leader;
mod membership;
mod mixed;
mod replacement;
mod unattended;
mod users;
