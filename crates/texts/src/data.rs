//! Checks a line-based merge of structured data with a parser.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// A data format whose merges can be checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataFormat {
    /// JSON, without comments.
    Json,
    /// TOML.
    Toml,
}

impl DataFormat {
    /// Returns whether all four documents parse without duplicate keys, and `merged` has exactly the changes that `ours` and
    /// `theirs` made to `base`. An array is a single value: different changes to one array are never confirmed.
    #[must_use]
    pub fn confirms_merge(self, base: &[u8], ours: &[u8], theirs: &[u8], merged: &[u8]) -> bool {
        let values = [base, ours, theirs, merged].map(|bytes| self.parse(bytes));
        values.iter().all(Option::is_some) && is_merge(values.each_ref().map(Option::as_ref))
    }

    fn parse(self, bytes: &[u8]) -> Option<Value> {
        match self {
            Self::Json => serde_json::from_slice(bytes).ok(),
            Self::Toml => toml::from_str(str::from_utf8(bytes).ok()?).ok(),
        }
    }
}

/// Compares the base, our, their and the merged value of one key; `None` is an absent key.
fn is_merge(values: [Option<&Value>; 4]) -> bool {
    use Value::Table;
    match values {
        [base, ours, theirs, merged] if ours == base => merged == theirs,
        [base, ours, theirs, merged] if theirs == base || theirs == ours => merged == ours,
        [
            Some(Table(base)),
            Some(Table(ours)),
            Some(Table(theirs)),
            Some(Table(merged)),
        ] => {
            let tables = [base, ours, theirs, merged];
            let mut keys = tables.into_iter().flat_map(BTreeMap::keys).collect::<Vec<_>>();
            keys.sort();
            keys.dedup();
            keys.into_iter()
                .all(|key| is_merge(tables.map(|table| table.get(key))))
        }
        _ => false,
    }
}

/// A parsed document. Unlike `serde_json::Value`, it rejects duplicate keys.
#[derive(Debug, PartialEq)]
enum Value {
    Null,
    Bool(bool),
    Integer(i128),
    FloatBits(u64),
    String(String),
    Array(Vec<Self>),
    Table(BTreeMap<String, Self>),
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Integer(value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Integer(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(Value::FloatBits(value.to_bits()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let elements = std::iter::from_fn(|| seq.next_element::<Value>().transpose());
        elements.collect::<Result<_, _>>().map(Value::Array)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut table = BTreeMap::new();
        while let Some((key, value)) = map.next_entry()? {
            if table.insert(key, value).is_some() {
                return Err(A::Error::custom("duplicate key"));
            }
        }
        Ok(Value::Table(table))
    }
}

#[cfg(test)]
mod tests {
    use super::DataFormat::{self, Json, Toml};

    /// Applies one replacement on each side, which must merge by lines, and returns the parser's verdict.
    fn confirms(format: DataFormat, base: &str, ours: (&str, &str), theirs: (&str, &str)) -> bool {
        let [ours, theirs] = [ours, theirs].map(|(from, to)| base.replace(from, to).into_bytes());
        let merged = crate::merge(Some(base.as_bytes()), ("", &ours), ("", &theirs));
        assert_eq!(merged.touching, 0);
        format.confirms_merge(base.as_bytes(), &ours, &theirs, &merged.text)
    }

    const JSON: &str = "{\"x\": {\n\"a\": 1,\n\"b\": null,\n\"c\": 0.5,\n\"d\": 4\n}}\n";
    const TOML: &str = "[x]\na = 1\nb = 2024-01-01\nc = true\nd = 4\n";

    #[test]
    fn changes_to_different_keys_are_confirmed() {
        assert!(confirms(Json, JSON, (": 1", ": -1"), (": 4", ": [4]")));
        assert!(confirms(Toml, TOML, ("a = 1\n", ""), ("= 4", "= \"four\"")));
    }

    #[test]
    fn duplicate_keys_are_rejected_however_they_are_spelled() {
        assert!(!confirms(
            Json,
            JSON,
            ("1,", "1, \"k\": 0,"),
            (": 4", ": 4, \"\\u006b\": 0")
        ));
        assert!(!confirms(
            Toml,
            TOML,
            ("= 1", "= 1\nk = 0"),
            ("= 4", "= 4\n'k' = 0")
        ));
    }

    #[test]
    fn a_key_that_ends_up_in_another_table_is_rejected() {
        assert!(!confirms(Toml, TOML, ("b =", "[y]\nb ="), ("= 4", "= 4\ne = 5")));
    }

    #[test]
    fn two_changes_to_one_array_are_rejected() {
        assert!(!confirms(
            Json,
            "[\n1,\n2,\n3,\n4\n]\n",
            ("1", "0, 1"),
            ("4", "4, 0")
        ));
    }

    #[test]
    fn invalid_and_deeply_nested_documents_are_rejected() {
        let deep = "[".repeat(100_000);
        for (format, text) in [(Json, String::new()), (Toml, format!("a = {deep}")), (Json, deep)] {
            let text = text.as_bytes();
            assert!(!format.confirms_merge(text, text, text, text));
        }
    }
}
