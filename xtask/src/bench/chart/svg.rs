//! Draws the request rates of the page's table "One member" as horizontal bars on one linear scale.
//!
//! The image has a background of its own, so it stays legible where the site's theme is not the browser's.

use std::io::{Error, Result};

const MARKER: &str = "<!-- One member -->";
/// The head of a column of rates, up to the server's name.
const RATE_HEAD: &str = "Requests/s, ";
const TITLE: &str = "Requests per second on one member (more is better)";

const WIDTH_PX: usize = 800;
const BARS_LEFT_PX: usize = 290;
const BARS_TOP_PX: usize = 80;
const LONGEST_BAR_PX: f64 = 440.0;
/// From the top of one bar to the top of the next.
const BAR_PITCH_PX: usize = 16;
const LOAD_GAP_PX: usize = 14;
const LEGEND_PITCH_PX: usize = 120;

const STYLE: &str = "<style>
text { fill: #1f2328 } .card { fill: #fff } .other { fill: #8c959f } .ours { fill: #0969da }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3 } .card { fill: #0d1117 } .other { fill: #6e7681 } .ours { fill: #58a6ff }
}
</style>";

struct Chart<'a> {
    /// Ours is the last.
    servers: Vec<&'a str>,
    loads: Vec<Load<'a>>,
}

struct Load<'a> {
    name: &'a str,
    /// Each server's rate, as the table prints it and as a number.
    rates: Vec<(&'a str, f64)>,
}

/// The SVG for the text of a page. Fails if the table is missing, or if a rate is not a number.
pub(super) fn draw(page: &str) -> Result<String> {
    Ok(Chart::parse(page)?.to_svg())
}

impl<'a> Chart<'a> {
    fn parse(page: &'a str) -> Result<Chart<'a>> {
        let (_, rest) = page.split_once(MARKER).ok_or_else(|| Error::other(format!("no line {MARKER}")))?;
        let lines = rest.trim_start().lines().map_while(|line| line.strip_prefix('|'));
        let mut rows = lines.map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
        let heads = rows.next().unwrap_or_default().into_iter().enumerate();
        let (columns, servers): (Vec<usize>, Vec<&str>) =
            heads.filter_map(|(column, head)| Some((column, head.strip_prefix(RATE_HEAD)?))).unzip();
        if servers.is_empty() {
            return Err(Error::other(format!("no column \"{RATE_HEAD}SERVER\" after {MARKER}")));
        }
        let mut loads = Vec::new();
        // The line below the head only aligns the columns.
        for cells in rows.skip(1) {
            let name = cells[0];
            let rate = |column: &usize| {
                let text = cells.get(*column).copied().unwrap_or_default();
                match text.replace(',', "").parse() {
                    Ok(rate) => Ok((text, rate)),
                    Err(_) => Err(Error::other(format!("{name}: {text:?} is not a number"))),
                }
            };
            loads.push(Load { name, rates: columns.iter().map(rate).collect::<Result<_>>()? });
        }
        Ok(Chart { servers, loads })
    }

    fn to_svg(&self) -> String {
        let bars_px = self.servers.len() * BAR_PITCH_PX;
        let top_of = |row: usize| BARS_TOP_PX + row * (bars_px + LOAD_GAP_PX);
        let height = top_of(self.loads.len());
        let size = format!(r#"width="{WIDTH_PX}" height="{height}""#);
        let mut lines = vec![
            format!(r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {WIDTH_PX} {height}""#),
            r#"  role="img" font-family="Helvetica, Arial, sans-serif" font-size="13">"#.to_owned(),
            format!("<title>{TITLE}</title>"),
            STYLE.to_owned(),
            format!(r#"<rect class="card" {size} rx="6"/>"#),
            format!(r#"<text x="50%" y="30" text-anchor="middle" font-size="17">{TITLE}</text>"#),
        ];
        for (server, name) in self.servers.iter().enumerate() {
            lines.push(self.bar(server, (BARS_LEFT_PX + server * LEGEND_PITCH_PX, 46), 14, name));
        }
        let highest =
            self.loads.iter().flat_map(|load| &load.rates).map(|(_, rate)| *rate).fold(0.0, f64::max);
        for (row, load) in self.loads.iter().enumerate() {
            let (x, y) = (BARS_LEFT_PX - 10, top_of(row) + bars_px / 2 + 4);
            lines.push(format!(r#"<text x="{x}" y="{y}" text-anchor="end">{}</text>"#, escape(load.name)));
            for (server, (text, rate)) in load.rates.iter().enumerate() {
                let width = (rate / highest * LONGEST_BAR_PX).ceil() as usize;
                lines.push(self.bar(
                    server,
                    (BARS_LEFT_PX, top_of(row) + server * BAR_PITCH_PX),
                    width,
                    text,
                ));
            }
        }
        lines.join("\n") + "\n</svg>\n"
    }

    /// A bar in the colour of `server`, with `label` to its right.
    fn bar(&self, server: usize, (x, y): (usize, usize), width: usize, label: &str) -> String {
        let class = if server + 1 == self.servers.len() { "ours" } else { "other" };
        let height = BAR_PITCH_PX - 2;
        let bar = format!(r#"<rect class="{class}" x="{x}" y="{y}" width="{width}" height="{height}"/>"#);
        format!(r#"{bar}<text x="{}" y="{}">{}</text>"#, x + width + 6, y + height - 2, escape(label))
    }
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(row: &str) -> String {
        format!("{MARKER}\n\n|Load|Requests/s, a|Requests/s, b|Time (s), a|\n|---|--:|--:|--:|\n{row}\n")
    }

    #[test]
    fn bars_are_proportional_to_rates() {
        let svg = draw(&page("|put & get|500|2,000|9,999|")).unwrap();
        for part in [r#"width="110""#, r#"width="440""#, ">2,000<", ">put &amp; get<"] {
            assert!(svg.contains(part), "no {part} in {svg}");
        }
    }

    #[test]
    fn errors_name_what_the_page_lacks() {
        let error = |page: &str| draw(page).unwrap_err().to_string();
        assert!(error("").starts_with("no line"));
        assert!(error(MARKER).starts_with("no column"));
        assert_eq!(error(&page("|put|500|fast|")), r#"put: "fast" is not a number"#);
    }
}
