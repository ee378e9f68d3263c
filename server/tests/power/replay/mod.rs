//! Power cuts in a recording of the real programs' system calls. `docs/design/power-cuts.md` explains the
//! method.
//!
//! * [`recording`] runs a program under [`strace`], and [`interpreter`] turns its calls into a [`history`].
//! * [`image`] is what a power cut leaves of a history, and [`cuts`] chooses the images and judges them.
//! * [`member`], [`follower`] and [`offline`] are the tests. They read a member's [`state`], and play its
//!   [`peer`].

mod cuts;
mod follower;
mod history;
mod image;
mod interpreter;
mod member;
mod offline;
mod peer;
mod recording;
mod state;
mod strace;
