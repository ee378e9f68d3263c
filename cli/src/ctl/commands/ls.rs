//! `ls`: lists one level of keys, with the number of keys in each folder.
//!
//! Pages hold keys only. When one ends inside a folder, the server counts the rest, and the next page starts
//! behind it.

use super::{
    bad_args, failed,
    get::CONSISTENCY,
    is_serializable,
    paging::{self, Pages},
};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{KEY_VALUE, Session},
    print::{Answer, Format, Json, Page, Table, Unsupported, counted, line, one_line},
    transfer::as_text,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_client::{Client, ErrorKind};

static RECURSIVE: Flag =
    Flag::switch("recursive", "list the keys of all folders below the prefix").short('r');
static REV: Flag = Flag::int("rev", "list the keys as they were at this revision");
static SEPARATOR: Flag = Flag::text("separator", "/", "string that separates the levels of a key");

pub(super) static LS: Command = Command {
    usage: "[options] [prefix]",
    long: "Lists the keys and folders directly below a prefix, with the number of keys in each folder. \
           A folder's name may be given without its last separator.",
    example: "  etcdctl ls /registry/",
    group: Some(KEY_VALUE),
    flags: &[&CONSISTENCY, &RECURSIVE, &REV, &SEPARATOR],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("ls", "Lists the keys and folders below a prefix")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let mut session = Session::begin_extension(invocation)?;
    let matches = &invocation.matches;
    let separator = matches.bytes(&SEPARATOR);
    if matches.args.len() > 1 || separator.is_empty() {
        return Err(bad_args("ls takes at most one prefix, and a --separator that is not empty"));
    }
    let template = RangeRequest {
        revision: paging::revision(matches, &REV)?,
        serializable: is_serializable(&matches.text(&CONSISTENCY))?,
        keys_only: true,
        ..RangeRequest::default()
    };
    if template.serializable {
        session.pin_to_one_member().await;
    }
    let client = session.connect_for_batches().await?;
    let is_recursive = matches.bool(&RECURSIVE);
    let mut lister = Lister { client, template, separator, is_recursive, entries: Vec::new() };
    let prefix = lister.resolve(matches.args.first().cloned().unwrap_or_default().into()).await?;
    lister.list(&prefix, &session).await?;
    session.show(&Listing(&lister.entries))
}

/// A key, or a folder with its number of keys.
struct Entry {
    name: Bytes,
    count: Option<i64>,
}

struct Lister {
    client: Client,
    /// The fields that all range requests share.
    template: RangeRequest,
    separator: Vec<u8>,
    is_recursive: bool,
    /// Entries that are not printed yet.
    entries: Vec<Entry>,
}

impl Lister {
    fn request(&self, range: RangeRequest) -> RangeRequest {
        RangeRequest { key: range.key, range_end: range.range_end, ..self.template.clone() }
    }

    /// The number of keys in `range`; 0 if the user may not read it.
    async fn count(&mut self, range: RangeRequest) -> Result<i64, Failure> {
        match self.client.range(RangeRequest { count_only: true, ..self.request(range) }).await {
            Ok(response) if self.template.revision == 0 => {
                self.template.revision = response.header.unwrap_or_default().revision;
                Ok(response.count)
            }
            Ok(response) => Ok(response.count),
            Err(error) if error.kind() == Some(ErrorKind::PermissionDenied) => Ok(0),
            Err(error) => Err(failed(error)),
        }
    }

    /// The folder that `prefix` names, if there is one; a key of that name is listed first. Otherwise
    /// `prefix`.
    async fn resolve(&mut self, prefix: Bytes) -> Result<Bytes, Failure> {
        let folder = Bytes::from([&prefix[..], &self.separator].concat());
        if prefix.is_empty()
            || prefix.ends_with(&self.separator)
            || self.count(RangeRequest::prefix(folder.clone())).await? == 0
        {
            return Ok(prefix);
        }
        if self.count(RangeRequest::key(prefix.clone())).await? > 0 {
            self.entries.push(Entry { name: prefix, count: None });
        }
        Ok(folder)
    }

    /// Adds the entries below `prefix`. In the simple format, each page is printed at once.
    async fn list(&mut self, prefix: &Bytes, session: &Session) -> Result<(), Failure> {
        let client = self.client.clone();
        let mut pages = Pages::new(&client, self.request(RangeRequest::prefix(prefix.clone())));
        loop {
            let page = pages.next().await?;
            for kv in &page.kvs {
                self.add(&kv.key, prefix.len());
            }
            let mut has_more = page.more;
            if has_more && let Some(Entry { name, count: Some(count) }) = self.entries.last_mut() {
                let skipped;
                (skipped, has_more) = pages.skip(name.clone()).await?;
                *count += skipped;
            }
            if !has_more {
                return Ok(());
            }
            if session.style.format == Format::Simple {
                session.show(&Listing(&std::mem::take(&mut self.entries)))?;
            }
        }
    }

    fn add(&mut self, key: &[u8], prefix_length: usize) {
        let rest = key.get(prefix_length..).unwrap_or_default();
        let found = rest.windows(self.separator.len()).position(|window| window == self.separator);
        let found = found.filter(|_| !self.is_recursive);
        let name = found.map_or(key, |at| &key[..prefix_length + at + self.separator.len()]);
        match self.entries.last_mut() {
            Some(Entry { name: last, count: Some(count) }) if last == name => *count += 1,
            _ => self.entries.push(Entry { name: Bytes::copy_from_slice(name), count: found.map(|_| 1) }),
        }
    }
}

struct Listing<'a>(&'a [Entry]);

impl Answer for Listing<'_> {
    fn simple(&self, page: &mut Page<'_>) {
        for Entry { name, count } in self.0 {
            let name = if page.hex {
                name.iter().map(|byte| format!("\\x{byte:02x}")).collect()
            } else {
                one_line(name)
            };
            match count {
                Some(count) => line!(page, "{name}\t{}", counted(count.unsigned_abs(), "key")),
                None => line!(page, "{name}"),
            }
        }
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        json.list(self.0, |json, Entry { name, count }| {
            json.object(|json| {
                match as_text(name) {
                    Some(text) => json.name("key").string(text),
                    None => json.name("key_base64").bytes(name),
                }
                json.name("folder").plain(count.is_some());
                json.name("count").plain(count.unwrap_or(1));
            });
        });
        Ok(())
    }

    fn table(&self) -> Result<Table, Unsupported> {
        let row = |entry: &Entry| {
            vec![one_line(&entry.name), entry.count.map(|count| count.to_string()).unwrap_or_default()]
        };
        Ok(Table { header: vec!["name", "keys"], rows: self.0.iter().map(row).collect() })
    }
}
