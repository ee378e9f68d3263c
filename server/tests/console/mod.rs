//! The console in headless Chromium, against real members. Without `chromedriver` on the PATH the tests say
//! SKIPPED.

mod access;
mod browser;
mod certificates;
mod cluster;
mod editing;
mod files;
mod folders;
mod keys;
mod kubernetes;
mod member;
mod other_sites;
pub(crate) mod proxy;
mod samples;
mod scale;
mod serving;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
