//! A short, repeatable fuzzing run for `cargo test`.

use std::fs;
use std::panic::catch_unwind;

/// Checks each input in `fuzz/corpus/TARGET`, and `mutants` seeded mutations of each.
pub(crate) fn run(target: &str, mutants: usize, check: fn(&[u8])) {
    let dir = format!("{}/../../fuzz/corpus/{target}", env!("CARGO_MANIFEST_DIR"));
    let files = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
    let inputs: Vec<Vec<u8>> = files.map(|path| fs::read(path).unwrap()).collect();
    assert!(!inputs.is_empty(), "{dir} is empty");
    for input in inputs {
        let mut stream = blake3::Hasher::new().update(&input).finalize_xof();
        let mutated = (0..mutants).map(|_| mutate(input.clone(), &mut stream));
        for bytes in mutated.chain([input.clone()]) {
            assert!(
                catch_unwind(|| check(&bytes)).is_ok(),
                "{target} fails on {bytes:02x?}"
            );
        }
    }
}

fn mutate(mut bytes: Vec<u8>, stream: &mut blake3::OutputReader) -> Vec<u8> {
    let mut random = || {
        let mut word = [0; 4];
        stream.fill(&mut word);
        word
    };
    for _ in 0..=random()[0] % 3 {
        if bytes.is_empty() {
            break;
        }
        let [kind, value, low, high] = random();
        let at = usize::from(u16::from_le_bytes([low, high])) % bytes.len();
        match kind % 12 {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, value),
            2 => drop(bytes.remove(at)),
            3 => bytes[at] = 0,
            4 => bytes[at] = 0xff,
            5..=7 => bytes[at] ^= 1 << (value % 8),
            _ => bytes[at] = value,
        }
    }
    bytes
}
