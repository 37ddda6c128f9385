//! Renders a ticket as a QR code for the terminal.

use qrcode::render::unicode::Dense1x2;
use qrcode::types::QrError;
use qrcode::{EcLevel, QrCode};

use crate::exit::{Exit, Failure};
use crate::text::program::SYNCCTL;

/// White on black, whatever colours the terminal has: a reader needs the light parts to be the light ones.
const COLOURS: &str = "\x1b[38;5;231;48;5;16m";
const PLAIN: &str = "\x1b[0m";

/// Returns the code in half as many lines as it has rows. Without colours it is right where letters are light on dark, as on
/// most terminals.
pub(super) fn draw(ticket: &str, with_colours: bool) -> Result<String, Failure> {
    let cannot = |e: QrError| {
        Failure::new(Exit::Software, "QR", format!("Cannot create a QR code: {e}"))
            .hint(format!("use a text ticket instead: {SYNCCTL} invite create"))
    };
    // Capital letters take little more than half of the room, and a ticket may have them.
    let code =
        QrCode::with_error_correction_level(ticket.to_ascii_uppercase(), EcLevel::L).map_err(cannot)?;
    let mut renderer = code.render::<Dense1x2>();
    let text = renderer
        .dark_color(Dense1x2::Light)
        .light_color(Dense1x2::Dark)
        .build();
    let (before, after) = if with_colours { (COLOURS, PLAIN) } else { ("", "") };
    Ok(text
        .lines()
        .map(|line| format!("{before}{line}{after}\n"))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_has_a_light_edge_and_fits_a_terminal() {
        let ticket = format!("p2ps1{}", "a2".repeat(120));
        let text = draw(&ticket, false).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.len() <= 30, "{}", lines.len());
        let width = lines[0].chars().count();
        assert!(width <= 60 && lines.iter().all(|line| line.chars().count() == width));
        assert!(lines[0].chars().chain(lines[1].chars()).all(|c| c == '\u{2588}'));
        assert!(
            lines[4].starts_with("\u{2588}\u{2588}\u{2588}\u{2588} "),
            "the dark corner"
        );
        let coloured = draw(&ticket, true).unwrap();
        assert!(
            coloured
                .lines()
                .all(|line| line.starts_with(COLOURS) && line.ends_with(PLAIN))
        );
    }
}
