//! The lock files that office programs keep beside the documents that they have open.
//!
//! LibreOffice and its relatives write `.~lock.plan.odt#` for `plan.odt`. Microsoft Office writes `~$plan.xlsx` for `plan.xlsx`;
//! Word leaves out the first two characters of a name that has eight or more before its extension, and the first one of seven.

use p2p_sync_core::rel_path::RelPath;

const LIBRE_OFFICE: (&[u8], &[u8]) = (b".~lock.", b"#");
const MICROSOFT_OFFICE: &[u8] = b"~$";

/// Returns whether a path has the name of a lock file.
#[must_use]
pub fn is_lock_file(path: &RelPath) -> bool {
    path.file_name().starts_with(MICROSOFT_OFFICE) || of_libre_office(path.file_name()).is_some()
}

/// Returns the paths at which programs write a lock file for a document.
#[must_use]
pub fn lock_files_of(document: &RelPath) -> Vec<RelPath> {
    let name = document.file_name();
    let (prefix, suffix) = LIBRE_OFFICE;
    let names = [
        [prefix, name, suffix].concat(),
        [MICROSOFT_OFFICE, shortened(name)].concat(),
    ];
    let paths = names.iter().map(|name| document.with_file_name(name));
    paths.filter_map(Result::ok).collect()
}

/// Returns the document that a lock file belongs to; `beside` returns the files in its directory. `None` if there is none, or if
/// there are several whose names differ only in what Word leaves out.
pub fn document_of(lock_file: &RelPath, beside: impl FnOnce() -> Vec<RelPath>) -> Option<RelPath> {
    if let Some(name) = of_libre_office(lock_file.file_name()) {
        return lock_file.with_file_name(name).ok();
    }
    let mut documents = beside();
    documents.retain(|document| !is_lock_file(document) && lock_files_of(document).contains(lock_file));
    documents.pop().filter(|_| documents.is_empty())
}

fn of_libre_office(name: &[u8]) -> Option<&[u8]> {
    let (prefix, suffix) = LIBRE_OFFICE;
    let document = name.strip_prefix(prefix)?.strip_suffix(suffix)?;
    (!document.is_empty()).then_some(document)
}

/// Returns the part of a document's name that Microsoft Office uses.
fn shortened(name: &[u8]) -> &[u8] {
    let text = std::str::from_utf8(name).unwrap_or_default();
    let Some((stem, extension)) = text.rsplit_once('.') else {
        return name;
    };
    let extension = extension.to_ascii_lowercase();
    if !extension.starts_with("do") && !["rtf", "odt"].contains(&extension.as_str()) {
        return name;
    }
    // Characters are those of UTF-16.
    let left_out = stem.encode_utf16().count().saturating_sub(6).min(2);
    let mut units = 0;
    let kept = stem.char_indices().find(|(_, character)| {
        let is_kept = units >= left_out;
        units += character.len_utf16();
        is_kept
    });
    kept.map_or(name, |(at, _)| &name[at..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rel(text: &str) -> RelPath {
        RelPath::parse(text).unwrap()
    }

    #[test]
    fn each_program_has_its_own_name_for_the_lock_file_of_a_document() {
        for (document, of_libre_office, of_microsoft_office) in [
            ("plan.odt", ".~lock.plan.odt#", "~$plan.odt"),
            ("a/report.docx", "a/.~lock.report.docx#", "a/~$report.docx"),
            ("reports.DOCX", ".~lock.reports.DOCX#", "~$eports.DOCX"),
            ("my report.docx", ".~lock.my report.docx#", "~$ report.docx"),
            ("Übersicht.doc", ".~lock.Übersicht.doc#", "~$ersicht.doc"),
            (
                "\u{1f4c5} dates.doc",
                ".~lock.\u{1f4c5} dates.doc#",
                "~$ dates.doc",
            ),
            (
                "budget 2030.xlsx",
                ".~lock.budget 2030.xlsx#",
                "~$budget 2030.xlsx",
            ),
            ("notes", ".~lock.notes#", "~$notes"),
        ] {
            let lock_files = [rel(of_libre_office), rel(of_microsoft_office)];
            assert_eq!(lock_files_of(&rel(document)), lock_files);
            for lock_file in lock_files {
                assert!(is_lock_file(&lock_file));
                assert_eq!(
                    document_of(&lock_file, || vec![rel(document)]),
                    Some(rel(document))
                );
            }
        }
        for other in ["plan.odt", ".~lock.#", "a/.~lock.plan.odt", "~plan.odt"] {
            assert!(!is_lock_file(&rel(other)), "{other}");
        }
    }

    #[test]
    fn a_lock_file_that_may_be_that_of_two_documents_is_of_none() {
        let beside = |names: &[&str]| names.iter().map(|name| rel(name)).collect::<Vec<_>>();
        let of = |names: &[&str]| document_of(&rel("~$ budget.docx"), || beside(names));
        assert_eq!(
            of(&["Q1 budget.docx", "budget.docx", "~$ budget.docx"]),
            Some(rel("Q1 budget.docx"))
        );
        assert_eq!(of(&["Q1 budget.docx", "Q2 budget.docx"]), None);
        assert_eq!(of(&["budget.docx"]), None);
    }
}
