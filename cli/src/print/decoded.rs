//! `--decode`: the simple format, with Kubernetes' objects as YAML.

use super::{Format, Output, Page, Style, line};
use crate::{exit, failure::Failure, go::quote::quote};
use oxetcd_api::mvccpb::{Event, KeyValue};
use oxetcd_kube::{Decoded, decode, is_printable};

/// Prints the keys and events of one command.
pub(crate) struct Decoder {
    out: Output,
    style: Style,
    is_terminal: bool,
    is_first: bool,
}

impl Decoder {
    /// # Errors
    /// For any style but the simple format without `--hex`.
    pub(crate) fn new(out: &Output, style: Style) -> Result<Self, Failure> {
        if style.format != Format::Simple || style.hex {
            return Err(Failure::new(
                exit::BAD_ARGS,
                "--decode is only for `--write-out=simple`, without `--hex`",
            ));
        }
        Ok(Decoder { out: out.clone(), style, is_terminal: out.window().is_some(), is_first: true })
    }

    pub(crate) fn event(&mut self, event: &Event) {
        self.out.line(super::kv::event_name(event));
        event.prev_kv.iter().chain(&event.kv).for_each(|kv| self.key_value(kv));
    }

    pub(crate) fn key_value(&mut self, kv: &KeyValue) {
        let mut page = self.out.page(self.style);
        if !page.value_only {
            self.raw(&mut page, &kv.key);
        }
        match decode(&kv.value) {
            Ok(Decoded::Object(mut object)) => {
                // Without their keys, the objects are a YAML stream.
                if page.value_only && !self.is_first {
                    line!(page, "---");
                }
                object.note().into_iter().for_each(|note| line!(page, "# {note}"));
                object.set_resource_version(kv.mod_revision);
                page.bytes(object.to_yaml().as_bytes());
            }
            Ok(Decoded::Encrypted(how)) => line!(page, "# {how}"),
            Ok(_) => self.raw(&mut page, &kv.value),
            Err(error) => line!(page, "# {error}\n{}", quote(&kv.value)),
        }
        self.is_first = false;
    }

    /// As without `--decode`, except that a terminal gets no control characters.
    fn raw(&self, page: &mut Page<'_>, bytes: &[u8]) {
        if self.is_terminal && !str::from_utf8(bytes).is_ok_and(is_printable) {
            line!(page, "{}", quote(bytes));
        } else {
            page.text_line(bytes);
        }
    }
}
