//! Draws a table of a page as horizontal bars: a group for each row, a bar for each server.
//!
//! The image has a background of its own, so it stays legible where the site's theme is not the browser's.

use std::io::{Error, Result};

const WIDTH_PX: usize = 800;
const BARS_LEFT_PX: usize = 290;
const BARS_TOP_PX: usize = 54;
const LONGEST_BAR_PX: f64 = 380.0;
/// From the top of one bar to the top of the next.
const BAR_PITCH_PX: usize = 16;
const ROW_GAP_PX: usize = 14;

const STYLE: &str = "<style>
text { fill: #1f2328 } .card { fill: #fff } .other { fill: #8c959f } .ours { fill: #0969da }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3 } .card { fill: #0d1117 } .other { fill: #6e7681 } .ours { fill: #58a6ff }
}
</style>";

/// Which table to draw, and how.
pub(super) struct Layout {
    pub(super) title: &'static str,
    /// The line before the table.
    pub(super) marker: &'static str,
    /// The head of the columns to draw, up to the server's name.
    pub(super) column_prefix: &'static str,
    pub(super) shows_row: fn(&str) -> bool,
    /// Whether all rows have the same unit. Otherwise each row's largest value gets the longest bar.
    pub(super) has_common_scale: bool,
}

struct Chart<'a> {
    servers: Vec<&'a str>,
    rows: Vec<Row<'a>>,
}

struct Row<'a> {
    name: &'a str,
    /// Each server's value, as the table prints it and as a number.
    values: Vec<(&'a str, f64)>,
}

impl Row<'_> {
    fn largest(&self) -> f64 {
        self.values.iter().map(|(_, value)| *value).fold(0.0, f64::max)
    }
}

/// The SVG for the text of a page. Fails if the table is missing, or if a value is not a number.
pub(super) fn draw(page: &str, layout: &Layout) -> Result<String> {
    Ok(Chart::parse(page, layout)?.to_svg(layout))
}

impl<'a> Chart<'a> {
    fn parse(page: &'a str, layout: &Layout) -> Result<Chart<'a>> {
        let Layout { marker, column_prefix, shows_row, .. } = *layout;
        let (_, rest) = page.split_once(marker).ok_or_else(|| Error::other(format!("no line {marker}")))?;
        let lines = rest.trim_start().lines().map_while(|line| line.strip_prefix('|')?.strip_suffix('|'));
        let mut lines = lines.map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
        let heads = lines.next().unwrap_or_default().into_iter().enumerate().skip(1);
        let (columns, servers): (Vec<usize>, Vec<&str>) =
            heads.filter_map(|(column, head)| Some((column, head.strip_prefix(column_prefix)?))).unzip();
        if servers.is_empty() {
            return Err(Error::other(format!("no column \"{column_prefix}SERVER\" after {marker}")));
        }
        let mut rows = Vec::new();
        // The line below the head only aligns the columns.
        for cells in lines.skip(1).filter(|cells| shows_row(cells[0])) {
            let name = cells[0];
            let value = |column: &usize| {
                let text = cells.get(*column).copied().unwrap_or_default();
                match text.replace(',', "").parse() {
                    Ok(value) => Ok((text, value)),
                    Err(_) => Err(Error::other(format!("{name}: {text:?} is not a number"))),
                }
            };
            rows.push(Row { name, values: columns.iter().map(value).collect::<Result<_>>()? });
        }
        Ok(Chart { servers, rows })
    }

    fn to_svg(&self, layout: &Layout) -> String {
        let bars_px = self.servers.len() * BAR_PITCH_PX;
        let top_of = |row: usize| BARS_TOP_PX + row * (bars_px + ROW_GAP_PX);
        let height = top_of(self.rows.len());
        let title = layout.title;
        let size = format!(r#"width="{WIDTH_PX}" height="{height}""#);
        let mut lines = vec![
            format!(r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {WIDTH_PX} {height}""#),
            r#"  role="img" font-family="Helvetica, Arial, sans-serif" font-size="13">"#.to_owned(),
            format!("<title>{title}</title>"),
            STYLE.to_owned(),
            format!(r#"<rect class="card" {size} rx="6"/>"#),
            format!(r#"<text x="50%" y="30" text-anchor="middle" font-size="17">{title}</text>"#),
        ];
        let largest_of_all = self.rows.iter().map(Row::largest).fold(0.0, f64::max);
        for (index, row) in self.rows.iter().enumerate() {
            let x = BARS_LEFT_PX - 10;
            let y = top_of(index) + bars_px / 2 + 4;
            lines.push(format!(r#"<text x="{x}" y="{y}" text-anchor="end">{}</text>"#, escape(row.name)));
            let largest = if layout.has_common_scale { largest_of_all } else { row.largest() };
            for (column, (text, value)) in row.values.iter().enumerate() {
                let width = (value / largest * LONGEST_BAR_PX).ceil() as usize;
                lines.push(bar(self.servers[column], top_of(index) + column * BAR_PITCH_PX, width, text));
            }
        }
        lines.join("\n") + "\n</svg>\n"
    }
}

/// A bar with the server's name and its value to the right. etcd's is grey.
fn bar(server: &str, y: usize, width: usize, value: &str) -> String {
    let class = if server.starts_with("etcd") { "other" } else { "ours" };
    let x = BARS_LEFT_PX;
    let height = BAR_PITCH_PX - 2;
    let bar = format!(r#"<rect class="{class}" x="{x}" y="{y}" width="{width}" height="{height}"/>"#);
    format!(r#"{bar}<text x="{}" y="{}">{}: {value}</text>"#, x + width + 6, y + height - 2, escape(server))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKER: &str = "<!-- rates -->";
    const LAYOUT: Layout = Layout {
        title: "Rates",
        marker: MARKER,
        column_prefix: "Requests/s, ",
        shows_row: |_| true,
        has_common_scale: true,
    };

    fn page(row: &str) -> String {
        format!("{MARKER}\n\n|Load|Requests/s, a|Requests/s, b|Time (s), a|\n|---|--:|--:|--:|\n{row}\n")
    }

    #[test]
    fn bars_are_proportional_to_rates() {
        let svg = draw(&page("|put & get|500|2,000|9,999|"), &LAYOUT).unwrap();
        for part in [r#"width="95""#, r#"width="380""#, ">b: 2,000<", ">put &amp; get<"] {
            assert!(svg.contains(part), "no {part} in {svg}");
        }
    }

    #[test]
    fn rows_of_different_units_have_their_own_scales() {
        for (has_common_scale, longest_bars) in [(true, 1), (false, 2)] {
            let svg = draw(&page("|put|500|2,000|0|\n|list|5|20|0|"), &Layout { has_common_scale, ..LAYOUT });
            assert_eq!(svg.unwrap().matches(r#"width="380""#).count(), longest_bars);
        }
    }

    #[test]
    fn errors_name_what_the_page_lacks() {
        let error = |page: &str| draw(page, &LAYOUT).unwrap_err().to_string();
        assert!(error("").starts_with("no line"));
        assert!(error(MARKER).starts_with("no column"));
        assert_eq!(error(&page("|put|500|fast|")), r#"put: "fast" is not a number"#);
    }
}
