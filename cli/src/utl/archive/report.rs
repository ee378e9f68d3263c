//! The output of the `archive` commands. Times are in UTC, exact enough to be passed to `--to-time`.

use crate::{
    go::words::human_bytes,
    print::{Answer, Json, Page, Table, Unsupported, line},
};
use jiff::Timestamp;
use oxetcd_archive::{History, Moment, Restored, Span, Verified};
use std::path::Path;

fn time(moment: Moment) -> String {
    format!("{:.6}", Timestamp::from_microsecond(moment.time_us).unwrap_or(Timestamp::MAX))
}

fn moment_json(json: &mut Json<'_, '_>, moment: Moment) {
    json.name("revision").plain(moment.revision);
    json.name("time").string(&time(moment));
}

fn history_lines(page: &mut Page<'_>, History { id, spans, bases, bytes, .. }: &History) {
    let plural = if *bases == 1 { "" } else { "s" };
    line!(page, "history {id}: {bases} base snapshot{plural}, {}", human_bytes(*bytes));
    let mut previous: Option<Moment> = None;
    for Span { first, last, .. } in spans {
        if let Some(end) = previous.replace(*last) {
            line!(page, "  gap after revision {} and before revision {}", end.revision, first.revision);
        }
        line!(
            page,
            "  revisions {} to {}, from {} to {}",
            first.revision,
            last.revision,
            time(*first),
            time(*last)
        );
    }
}

fn history_json(json: &mut Json<'_, '_>, history: &History) {
    json.name("history").string(&history.id);
    json.name("bases").plain(history.bases);
    json.name("bytes").plain(history.bytes);
    json.name("spans").list(&history.spans, |json, span| {
        json.object(|json| {
            json.name("first").object(|json| moment_json(json, span.first));
            json.name("last").object(|json| moment_json(json, span.last));
        });
    });
}

/// Of `list`.
pub(super) struct Listing<'a>(pub(super) &'a [History]);

impl Answer for Listing<'_> {
    fn simple(&self, page: &mut Page<'_>) {
        for history in self.0 {
            history_lines(page, history);
            for damage in &history.missing {
                line!(page, "  {damage}");
            }
        }
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        json.list(self.0, |json, history| {
            json.object(|json| {
                history_json(json, history);
                json.name("missing").list(&history.missing, |json, damage| json.string(damage.name()));
            });
        });
        Ok(())
    }

    fn table(&self) -> Result<Table, Unsupported> {
        let spans =
            self.0.iter().flat_map(|history| history.spans.iter().map(move |span| (&history.id, span)));
        let row = |(id, Span { first, last, .. }): (&String, &Span)| {
            vec![id.clone(), first.revision.to_string(), last.revision.to_string(), time(*first), time(*last)]
        };
        Ok(Table {
            header: vec!["history", "first revision", "last revision", "from", "to"],
            rows: spans.map(row).collect(),
        })
    }
}

/// Of `verify`.
pub(super) struct Verdict<'a>(pub(super) &'a [Verified]);

impl Answer for Verdict<'_> {
    fn simple(&self, page: &mut Page<'_>) {
        for Verified { history, objects, undecrypted, plaintext, problems, .. } in self.0 {
            history_lines(page, history);
            for problem in problems {
                line!(page, "  {problem}");
            }
            if problems.is_empty() {
                line!(page, "  all objects are intact ({objects} read)");
            }
            if *plaintext > 0 {
                line!(page, "  {plaintext} of its objects are not encrypted");
            }
            if *undecrypted > 0 {
                line!(
                    page,
                    "  only the checksums of encrypted objects were checked; --identity also decrypts them"
                );
            }
        }
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        json.list(self.0, |json, verified| {
            json.object(|json| {
                history_json(json, &verified.history);
                json.name("objects").plain(verified.objects);
                json.name("undecrypted").plain(verified.undecrypted);
                json.name("plaintext").plain(verified.plaintext);
                json.name("problems")
                    .list(&verified.problems, |json, problem| json.string(&problem.to_string()));
            });
        });
        Ok(())
    }
}

/// Of `restore`.
pub(super) struct Reached<'a> {
    pub(super) restored: &'a Restored,
    pub(super) output: &'a Path,
    /// A safe value for `--bump-revision`.
    pub(super) bump: i64,
}

impl Answer for Reached<'_> {
    fn simple(&self, page: &mut Page<'_>) {
        let reached = self.restored.reached;
        line!(
            page,
            "Restored revision {} of {} to {}",
            reached.revision,
            time(reached),
            self.output.display()
        );
        line!(
            page,
            "`etcdutl snapshot restore` skips all archived revisions. With etcd's own, add --bump-revision {} --mark-compacted",
            self.bump
        );
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        json.object(|json| {
            json.name("history").string(&self.restored.history);
            moment_json(json, self.restored.reached);
            json.name("log_ends_early").plain(self.restored.log_ends_early);
            if let Some((first, last)) = self.restored.between {
                json.name("earliest_revision").plain(first);
                if let Some(last) = last {
                    json.name("latest_revision").plain(last);
                }
            }
            json.name("bump_revision").plain(self.bump);
        });
        Ok(())
    }
}
