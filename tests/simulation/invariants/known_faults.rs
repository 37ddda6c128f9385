//! Schedules that expose a fault which is not fixed yet. A search reports them and goes on; any other failure still ends it.

/// Each seed with the beginning of its failure.
const KNOWN: &[(u64, &str)] = &[
    // `--locks --disks`: on FAT, an unwatched write of equal size is missed if it falls on the file's future modification time.
    (
        18,
        "equal trees: device 0 has Some(Entry { node: File { content: ContentHash(2e03cea3f1b9)",
    ),
    // `--intent`: a holder's release counts even if its removal cuts the event off, so devices that received it disagree with
    // the others about which later writes are fenced.
    (
        296,
        "equal states: device 2 has [Version { dot: Dot { device: ShortId(47b4fe994cf1), seq: 11,",
    ),
    // A restore is published before its fetched content is durable. After a power cut, a user deletes the last other copy.
    (
        507,
        "equal trees: device 0 has None at b.txt, not Entry(File { content: ContentHash(3cdd0b160b18)",
    ),
    // A directory that replaces another one between two scans is published with the date of the old one.
    (
        959,
        "equal trees: device 1 has f with the date 1750000023864000113",
    ),
];

/// Returns whether this failure of a seed is a known one.
pub(crate) fn contains(seed: u64, reason: &str) -> bool {
    KNOWN
        .iter()
        .any(|(known, text)| *known == seed && reason.starts_with(text))
}
