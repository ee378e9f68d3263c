//! Tables with borders.

use super::Page;
use unicode_width::UnicodeWidthStr as _;

/// Rows under a header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// Titles of the columns.
    pub header: Vec<&'static str>,
    /// Cells, as many in a row as there are titles.
    pub rows: Vec<Vec<String>>,
}

/// The characters of a table's frame. Rules are given as left end, crossing and right end.
struct Frame {
    top: [&'static str; 3],
    middle: [&'static str; 3],
    bottom: [&'static str; 3],
    horizontal: &'static str,
    vertical: &'static str,
}

const UNICODE: Frame = Frame {
    top: ["┌", "┬", "┐"],
    middle: ["├", "┼", "┤"],
    bottom: ["└", "┴", "┘"],
    horizontal: "─",
    vertical: "│",
};
const ASCII: Frame =
    Frame { top: ["+"; 3], middle: ["+"; 3], bottom: ["+"; 3], horizontal: "-", vertical: "|" };

impl Table {
    /// The rows as lines of cells with commas between.
    pub fn lines(&self, page: &mut Page<'_>) {
        for row in &self.rows {
            page.bytes(row.join(", ").as_bytes());
            page.bytes(b"\n");
        }
    }

    /// Draws the table: titles in capitals and centred, cells right-aligned. If it is wider than the
    /// terminal, each row becomes a list.
    pub fn draw(&self, page: &mut Page<'_>) {
        self.draw_in(&UNICODE, page);
    }

    /// The same with the frame of etcd 3.5.
    pub(crate) fn draw_ascii(&self, page: &mut Page<'_>) {
        self.draw_in(&ASCII, page);
    }

    fn draw_in(&self, frame: &Frame, page: &mut Page<'_>) {
        let titles: Vec<_> = self.header.iter().map(|title| title.replace('_', " ").to_uppercase()).collect();
        let rows: Vec<Vec<Vec<String>>> =
            self.rows.iter().map(|row| row.iter().map(|cell| cell_lines(cell)).collect()).collect();
        let mut widths: Vec<_> = titles.iter().map(|title| title.width()).collect();
        for row in &rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.iter().map(|line| line.width()).fold(*width, usize::max);
            }
        }
        let width = widths.iter().map(|width| width + 3).sum::<usize>() + 1;
        if page.window().is_some_and(|window| width > window.columns) {
            return lists(page, &titles, &rows);
        }
        rule(page, frame, &widths, frame.top);
        let centred = titles.iter().zip(&widths).map(|(title, width)| {
            let space = width - title.width();
            format!("{}{title}{}", " ".repeat(space / 2), " ".repeat(space - space / 2))
        });
        cells(page, frame, centred);
        if !rows.is_empty() {
            rule(page, frame, &widths, frame.middle);
        }
        for row in &rows {
            for at in 0..row.iter().map(Vec::len).max().unwrap_or(0) {
                let to_the_right = row.iter().zip(&widths).map(|(cell, width)| {
                    let line = cell.get(at).map_or("", String::as_str);
                    format!("{}{line}", " ".repeat(width - line.width()))
                });
                cells(page, frame, to_the_right);
            }
        }
        rule(page, frame, &widths, frame.bottom);
    }
}

/// Prints each cell on its own line after its title, with a blank line between rows.
fn lists(page: &mut Page<'_>, titles: &[String], rows: &[Vec<Vec<String>>]) {
    let width = titles.iter().map(|title| title.width()).max().unwrap_or(0);
    for (number, row) in rows.iter().enumerate() {
        if number > 0 {
            page.bytes(b"\n");
        }
        for (title, cell) in titles.iter().zip(row) {
            page.print(format_args!("{title:>width$} │ {}\n", cell.join(" ")));
        }
    }
}

fn cell_lines(cell: &str) -> Vec<String> {
    cell.replace('\t', "    ").split('\n').map(|line| line.trim().to_owned()).collect()
}

fn rule(page: &mut Page<'_>, frame: &Frame, widths: &[usize], [left, middle, right]: [&str; 3]) {
    let bars: Vec<_> = widths.iter().map(|width| frame.horizontal.repeat(width + 2)).collect();
    page.print(format_args!("{left}{}{right}\n", bars.join(middle)));
}

fn cells(page: &mut Page<'_>, frame: &Frame, cells: impl Iterator<Item = String>) {
    for cell in cells {
        page.print(format_args!("{} {cell} ", frame.vertical));
    }
    page.print(format_args!("{}\n", frame.vertical));
}
