//! The console in headless Chromium, against real members. Without `chromedriver` on the PATH the tests say
//! SKIPPED.

mod access;
mod browser;
mod certificates;
mod cluster;
mod decode;
mod editing;
mod files;
mod folders;
mod history;
mod keys;
mod kubernetes;
mod layout;
mod leases;
mod limits;
mod member;
mod other_sites;
mod outages;
pub(crate) mod proxy;
mod rules;
mod samples;
mod scale;
mod serving;
mod sessions;
mod tools;
mod webdriver;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
