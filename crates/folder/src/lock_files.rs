//! The lock files that programs keep beside the documents that they have open.

mod convention;

use std::sync::{Arc, LazyLock};

use p2p_sync_core::rel_path::RelPath;

use self::convention::Convention;

/// The built-in conventions, each with whether its program keeps the document open for writing.
const BUILT_IN: [(&str, bool); 11] = [
    // LibreOffice
    (".~lock.{name}#", true),
    // Microsoft Office
    ("~${word}", true),
    // AutoCAD
    ("{stem}.dwl for dwg", true),
    ("{stem}.dwl2 for dwg", true),
    // SolidWorks
    ("~${name} for sldprt sldasm slddrw", false),
    // Archicad and Vectorworks
    ("{name}.lck for pln pla vwx", false),
    // Rhino
    ("{name}.rhl for 3dm", false),
    // KiCad
    ("~{name}.lck for kicad_sch kicad_pcb kicad_pro", false),
    // InDesign and InCopy
    ("~{stem}~*.idlk for indd icml", false),
    // Premiere Pro
    ("{stem}.prlock for prproj", false),
    // Affinity
    ("{name}~lock~ for af afdesign afphoto afpub", false),
];

static DEFAULT: LazyLock<Conventions> = LazyLock::new(|| {
    let parse = |(text, keeps_open)| Convention::parse(text, keeps_open).ok();
    Conventions(BUILT_IN.into_iter().filter_map(parse).collect())
});

/// The built-in conventions, and those of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conventions(Arc<[Convention]>);

impl Default for Conventions {
    fn default() -> Self {
        DEFAULT.clone()
    }
}

impl Conventions {
    /// Adds conventions of the form `PATTERN for EXTENSION...` to the built-in ones.
    ///
    /// # Errors
    /// A description of the first invalid one.
    pub fn with(texts: &[String]) -> Result<Self, String> {
        let added = texts.iter().map(|text| {
            let parsed = Convention::parse(text, false).and_then(Convention::restricted);
            parsed.map_err(|why| format!("{text:?} {why}; for example: \"{{name}}.lock for psd psb\""))
        });
        DEFAULT
            .0
            .iter()
            .cloned()
            .map(Ok)
            .chain(added)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Returns whether a path has the name of a lock file.
    #[must_use]
    pub fn is_lock_file(&self, path: &RelPath) -> bool {
        let name = path.file_name();
        self.0.iter().any(|convention| convention.fits(name))
    }

    /// Returns the possible lock files of a document, each with whether its program keeps the document open for writing.
    /// `beside` lists the directory.
    pub fn lock_files_of(
        &self,
        document: &RelPath,
        beside: impl Fn() -> Vec<RelPath>,
    ) -> Vec<(RelPath, bool)> {
        let (name, mut found) = (document.file_name(), Vec::new());
        for convention in self.0.iter().filter(|convention| convention.applies_to(name)) {
            let mut paths = match convention.lock_name(name) {
                Some(lock) => document.with_file_name(&lock).into_iter().collect(),
                None => beside(),
            };
            paths.retain(|path| convention.pairs(path.file_name(), name));
            found.extend(paths.into_iter().map(|path| (path, convention.keeps_open)));
        }
        found
    }

    /// Like [`document_of`], with these conventions.
    pub fn document_of(&self, lock_file: &RelPath, beside: impl FnOnce() -> Vec<RelPath>) -> Option<RelPath> {
        let lock = lock_file.file_name();
        let fitting: Vec<_> = self.0.iter().filter(|convention| convention.fits(lock)).collect();
        if let [only] = fitting[..]
            && let Some(name) = only.document_name(lock)
        {
            return lock_file.with_file_name(name).ok();
        }
        let mut documents = beside();
        documents.retain(|document| {
            fitting
                .iter()
                .any(|convention| convention.pairs(lock, document.file_name()))
                && !self.is_lock_file(document)
        });
        documents.pop().filter(|_| documents.is_empty())
    }
}

/// Returns whether a path has the name of a lock file.
#[must_use]
pub fn is_lock_file(path: &RelPath) -> bool {
    DEFAULT.is_lock_file(path)
}

/// Returns the paths at which programs write a lock file for a document, except names with a random part.
#[must_use]
pub fn lock_files_of(document: &RelPath) -> Vec<RelPath> {
    let found = DEFAULT.lock_files_of(document, Vec::new);
    let mut paths: Vec<RelPath> = found.into_iter().map(|(path, _)| path).collect();
    paths.dedup();
    paths
}

/// Returns the document that a lock file belongs to; `beside` returns the files in its directory. `None` if there is none, or if
/// there are several whose names differ only in what the lock file leaves out.
pub fn document_of(lock_file: &RelPath, beside: impl FnOnce() -> Vec<RelPath>) -> Option<RelPath> {
    DEFAULT.document_of(lock_file, beside)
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

    #[test]
    fn design_programs_and_configured_ones_are_recognised() {
        assert_eq!(DEFAULT.0.len(), BUILT_IN.len());
        let table = Conventions::with(&["{stem}.busy for .psd *.psb".to_owned()]).unwrap();
        for (document, lock_file) in [
            ("a/v1.2.DWG", "a/v1.2.dwl"),
            ("plan.dwg", "plan.dwl2"),
            ("bracket left.SLDPRT", "~$bracket left.SLDPRT"),
            ("house.pln", "house.pln.lck"),
            ("hull.3dm", "hull.3dm.rhl"),
            ("board.kicad_pcb", "~board.kicad_pcb.lck"),
            ("Flyer.indd", "~flyer~0x7$a(.idlk"),
            ("film.prproj", "film.prlock"),
            ("logo.afdesign", "logo.afdesign~lock~"),
            ("cover.psb", "cover.busy"),
        ] {
            let beside = || [document, lock_file, "plan.pdf", "Flyer2.indd"].map(rel).to_vec();
            assert_eq!(table.document_of(&rel(lock_file), beside), Some(rel(document)));
            let found = table.lock_files_of(&rel(document), beside);
            assert!(
                found.iter().any(|(path, _)| *path == rel(lock_file)),
                "{document}"
            );
        }
        for other in ["server.log.lck", ".dwl", "x.idlk", "notes.txt.rhl"] {
            assert!(!table.is_lock_file(&rel(other)), "{other}");
        }
    }

    #[test]
    fn an_invalid_convention_is_refused() {
        for text in [
            "",
            "x.lock for a",
            "{name}.lock",
            "{name}.lock for ",
            "{name} for a",
            "{name}* for a",
            "*{name}.l for a",
            "{name}*.l* for a",
            "{name}{stem}.l for a",
            "d/{name}.l for a",
            "{name}.l for tar.gz",
            "{stem}.a for a",
        ] {
            assert!(Conventions::with(&[text.to_owned()]).is_err(), "{text}");
        }
    }
}
