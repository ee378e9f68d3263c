//! The console in headless Chromium, against real members. Without `chromedriver` on the PATH the tests say SKIPPED.

mod access;
mod browser;
mod cluster;
mod keys;
mod member;
mod scale;
mod serving;
#[path = "../support/mod.rs"]
mod support;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
