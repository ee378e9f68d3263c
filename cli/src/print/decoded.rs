//! `--decode`: the simple format, with Kubernetes' objects as YAML.

use super::{Format, Output, Style, line};
use crate::{exit, failure::Failure, go::quote::quote};
use oxetcd_api::mvccpb::{Event, KeyValue};
use oxetcd_kube::{Decoded, decode};

/// A value as YAML, if it is an object of Kubernetes.
pub(crate) fn as_yaml(value: &[u8]) -> Option<String> {
    if let Ok(Decoded::Object(object)) = decode(value) { Some(object.to_yaml()) } else { None }
}

/// Prints the keys and events of one command.
pub(crate) struct Decoder {
    out: Output,
    style: Style,
    /// The output is a YAML stream, with one document for each value.
    is_stream: bool,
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
        Ok(Decoder { out: out.clone(), style, is_stream: false, is_first: true })
    }

    /// For a range of keys, whose values are a YAML stream if they are printed alone.
    pub(crate) fn for_range(self, is_range: bool) -> Self {
        Decoder { is_stream: is_range && self.style.value_only, ..self }
    }

    pub(crate) fn event(&mut self, event: &Event) {
        self.out.line(super::kv::event_name(event));
        for kv in event.prev_kv.iter().chain(&event.kv) {
            self.key_value(kv);
        }
    }

    pub(crate) fn key_value(&mut self, kv: &KeyValue) {
        let mut page = self.out.page(self.style);
        if !page.value_only {
            page.text_line(&kv.key);
        }
        let decoded = decode(&kv.value);
        // An encrypted value is printed as a comment, which counts as a YAML document only after `---`.
        if self.is_stream && (!self.is_first || matches!(decoded, Ok(Decoded::Encrypted(_)))) {
            line!(page, "---");
        }
        match decoded {
            Ok(Decoded::Object(mut object)) => {
                if let Some(note) = object.note() {
                    line!(page, "# {note}");
                }
                object.set_resource_version(kv.mod_revision);
                page.bytes(object.to_yaml().as_bytes());
            }
            Ok(Decoded::Encrypted(how)) => line!(page, "# {how}"),
            // Go's quoting is valid YAML. Unquoted, a value could be several documents, or none.
            Ok(_) if self.is_stream => line!(page, "{}", quote(&kv.value)),
            Ok(_) => page.text_line(&kv.value),
            Err(error) => line!(page, "# {error}\n{}", quote(&kv.value)),
        }
        self.is_first = false;
    }
}
