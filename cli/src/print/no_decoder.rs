//! `--decode` in a build without the feature `kube`.

use super::{Output, Style};
use crate::{exit, failure::Failure};
use oxetcd_api::mvccpb::{Event, KeyValue};

pub(crate) fn as_yaml(_: &[u8]) -> Option<String> {
    None
}

/// It cannot be created.
pub(crate) struct Decoder(!);

impl Decoder {
    pub(crate) fn new(_: &Output, _: Style) -> Result<Self, Failure> {
        Err(Failure::new(exit::BAD_FEATURE, "--decode needs a build with the cargo feature \"kube\""))
    }

    pub(crate) fn for_range(self, _: bool) -> Self {
        self.0
    }

    pub(crate) fn event(&mut self, _: &Event) {}

    pub(crate) fn key_value(&mut self, _: &KeyValue) {}
}
