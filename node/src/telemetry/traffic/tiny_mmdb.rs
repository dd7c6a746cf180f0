//! Writes tiny files in MaxMind's format (<https://maxmind.github.io/MaxMind-DB/>), for tests. Those of the built
//! binary use this module, too.
use serde_json::{Value, json};

/// The types of values, as the format numbers them.
const STRING: u8 = 2;
const UINT16: u8 = 5;
const UINT32: u8 = 6;
const MAP: u8 = 7;
const UINT64: u8 = 9;
const ARRAY: u8 = 11;

/// What a side of a node in the search tree leads to.
#[derive(Clone, Copy)]
enum Target {
    Nothing,
    Node(usize),
    /// The place of a record in the data.
    Data(usize),
}

/// Returns the bytes of a file with these IPv4 networks (address and prefix length) and their records. No
/// network may contain another one.
pub(crate) fn write(networks: &[([u8; 4], u32, Value)]) -> Vec<u8> {
    let mut nodes = vec![[Target::Nothing; 2]];
    let mut data = Vec::new();
    for (address, bits, record) in networks {
        let address = u32::from_be_bytes(*address);
        let mut node = 0;
        for bit in 0..*bits {
            let side = usize::from((address >> (31 - bit)) & 1 == 1);
            if bit + 1 == *bits {
                nodes[node][side] = Target::Data(data.len());
            } else if let Target::Node(next) = nodes[node][side] {
                node = next;
            } else {
                nodes.push([Target::Nothing; 2]);
                nodes[node][side] = Target::Node(nodes.len() - 1);
                node = nodes.len() - 1;
            }
        }
        put(&mut data, record);
    }
    let count = nodes.len();
    let mut file = Vec::new();
    for target in nodes.into_iter().flatten() {
        let number = match target {
            Target::Nothing => count,
            Target::Node(node) => node,
            // The data begins after 16 zeros.
            Target::Data(at) => count + 16 + at,
        };
        let number = u32::try_from(number).expect("a tiny file");
        file.extend(&number.to_be_bytes()[1..]);
    }
    file.extend([0; 16]);
    file.extend(data);
    file.extend(b"\xab\xcd\xefMaxMind.com");
    // A map of nine fields. The reader insists on the width of each number.
    head(&mut file, MAP, 9);
    for (name, kind, number) in [
        ("binary_format_major_version", UINT16, 2),
        ("binary_format_minor_version", UINT16, 0),
        ("ip_version", UINT16, 4),
        ("record_size", UINT16, 24),
        ("node_count", UINT32, count),
        ("build_epoch", UINT64, 1_700_000_000),
    ] {
        put(&mut file, &json!(name));
        let bytes = number.to_be_bytes();
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        head(&mut file, kind, bytes.len() - zeros);
        file.extend(&bytes[zeros..]);
    }
    for (name, value) in [
        ("database_type", json!("tiny")),
        ("description", json!({})),
        ("languages", json!([])),
    ] {
        put(&mut file, &json!(name));
        put(&mut file, &value);
    }
    file
}

/// Appends a value of a record.
fn put(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::String(text) => {
            head(out, STRING, text.len());
            out.extend(text.as_bytes());
        }
        Value::Object(map) => {
            head(out, MAP, map.len());
            for (key, value) in map {
                put(out, &Value::from(key.as_str()));
                put(out, value);
            }
        }
        Value::Array(list) => {
            head(out, ARRAY, list.len());
            list.iter().for_each(|value| put(out, value));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => panic!("no place has {value}"),
    }
}

/// Appends the type and the size of a value. Types from 8 on have a byte of their own.
fn head(out: &mut Vec<u8>, kind: u8, size: usize) {
    let size = u8::try_from(size).expect("less than 29");
    assert!(size < 29, "longer values need another form");
    if kind < 8 {
        out.push((kind << 5) | size);
    } else {
        out.extend([size, kind - 7]);
    }
}
