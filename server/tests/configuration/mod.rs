//! Settings, packages, and what a member asks of its host.

#[cfg(target_os = "linux")]
mod build_info;
mod huge_pages;
mod mistakes;
mod packaged;
mod passwords;
mod priority;
mod readiness;
mod reload;
mod root_password;
mod slow_dns;
mod without_extras;
