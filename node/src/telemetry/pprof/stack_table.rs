//! The pprof file format, a gzipped Protocol Buffers message:
//! <https://github.com/google/pprof/blob/main/proto/profile.proto>.
use std::collections::{BTreeMap, HashMap};
use std::io::{self, Write as _};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;

/// A line of code, or any other place with a name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct CodeLine {
    /// The name to show.
    pub(crate) function: String,
    /// The name for the linker. If it is the same, pprof removes the types from the shown name.
    pub(crate) linker_name: String,
    /// May be empty.
    pub(crate) file: String,
    /// 0 if it is not known.
    pub(crate) line: u32,
}

/// A profile: two sums for each stack.
pub(crate) struct StackTable {
    /// Everything that needs no more changes.
    message: Fields,
    strings: HashMap<String, u64>,
    places: HashMap<CodeLine, u64>,
    sums: BTreeMap<Vec<u64>, [u64; 2]>,
    /// The second sum's name and unit.
    main_unit: Vec<u8>,
}

impl StackTable {
    /// Creates an empty profile. `units` has the name and the unit of each sum, for example `cpu` and
    /// `nanoseconds`. pprof shows the second one, unless the other is requested.
    pub(crate) fn new(units: [[&str; 2]; 2]) -> Self {
        let mut table = Self {
            message: Fields::default(),
            strings: HashMap::new(),
            places: HashMap::new(),
            sums: BTreeMap::new(),
            main_unit: Vec::new(),
        };
        // The first string has to be empty.
        table.string("");
        for [name, unit] in units {
            let mut fields = Fields::default();
            fields.number(1, table.string(name));
            fields.number(2, table.string(unit));
            table.message.bytes(1, &fields.0);
            table.main_unit = fields.0;
        }
        table
    }

    /// Returns the number of a place, for [`Self::add`].
    pub(crate) fn place(&mut self, line: &CodeLine) -> u64 {
        if let Some(number) = self.places.get(line) {
            return *number;
        }
        let number = self.places.len() as u64 + 1;
        let mut function = Fields::default();
        function.number(1, number);
        function.number(2, self.string(&line.function));
        function.number(3, self.string(&line.linker_name));
        function.number(4, self.string(&line.file));
        self.message.bytes(5, &function.0);
        let mut inner = Fields::default();
        inner.number(1, number);
        inner.number(2, line.line.into());
        let mut location = Fields::default();
        location.number(1, number);
        location.bytes(4, &inner.0);
        self.message.bytes(4, &location.0);
        self.places.insert(line.clone(), number);
        number
    }

    /// Adds to the sums of a stack. Its innermost place comes first.
    pub(crate) fn add(&mut self, stack: Vec<u64>, values: [u64; 2]) {
        let sums = self.sums.entry(stack).or_default();
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum = sum.saturating_add(value);
        }
    }

    /// Returns the file. `lasted` is how long the profile took, and `period` how much of the second unit lies
    /// between two samples.
    pub(crate) fn finish(mut self, lasted: Duration, period: u64) -> io::Result<Vec<u8>> {
        for (stack, sums) in &self.sums {
            let mut sample = Fields::default();
            sample.numbers(1, stack);
            sample.numbers(2, sums);
            self.message.bytes(2, &sample.0);
        }
        let nanoseconds = u64::try_from(lasted.as_nanos()).unwrap_or(u64::MAX);
        self.message.number(10, nanoseconds);
        self.message.bytes(11, &self.main_unit);
        self.message.number(12, period);
        let mut file = GzEncoder::new(Vec::new(), Compression::fast());
        file.write_all(&self.message.0)?;
        file.finish()
    }

    /// Returns the number of a string.
    fn string(&mut self, text: &str) -> u64 {
        if let Some(number) = self.strings.get(text) {
            return *number;
        }
        let number = self.strings.len() as u64;
        self.strings.insert(text.to_owned(), number);
        self.message.bytes(6, text.as_bytes());
        number
    }
}

/// The written fields of a message.
#[derive(Default)]
struct Fields(Vec<u8>);

impl Fields {
    fn number(&mut self, field: u64, value: u64) {
        self.varint(field << 3);
        self.varint(value);
    }

    fn numbers(&mut self, field: u64, values: &[u64]) {
        let mut packed = Self::default();
        for value in values {
            packed.varint(*value);
        }
        self.bytes(field, &packed.0);
    }

    fn bytes(&mut self, field: u64, bytes: &[u8]) {
        self.varint((field << 3) | 2);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    /// Writes seven bits in each byte, the lowest first. The eighth bit says that another byte follows.
    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.0.push(value.to_le_bytes()[0]);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    /// For these bytes, `go tool pprof -top` printed 20 ms for `hash`, and 20 ms with callees for `main`.
    const EXPECTED: &[u8] = b"2\x002\x07samples2\x05count\x0a\x04\x08\x01\x10\x02\
        2\x03cpu2\x0bnanoseconds\x0a\x04\x08\x03\x10\x04\
        2\x04hash2\x06_Rhash2\x04a.rs*\x08\x08\x01\x10\x05\x18\x06 \x07\
        \x22\x09\x08\x01\x22\x05\x08\x01\x10\xac\x02\
        2\x04main2\x06_Rmain*\x08\x08\x02\x10\x08\x18\x09 \x07\
        \x22\x09\x08\x02\x22\x05\x08\x02\x10\xac\x02\
        \x12\x0b\x0a\x02\x01\x02\x12\x05\x02\x80\xda\xc4\x09\
        P\x80\x94\xeb\xdc\x03Z\x04\x08\x03\x10\x04`\x80\xad\xe2\x04";

    #[test]
    fn a_profile_is_as_pprof_reads_it() {
        let mut table = StackTable::new([["samples", "count"], ["cpu", "nanoseconds"]]);
        let [hash, main] = ["hash", "main"].map(|name| {
            let line = CodeLine {
                function: name.to_owned(),
                linker_name: format!("_R{name}"),
                file: "a.rs".to_owned(),
                line: 300,
            };
            assert_eq!(table.place(&line), table.place(&line));
            table.place(&line)
        });
        table.add(vec![hash, main], [1, 10_000_000]);
        table.add(vec![hash, main], [1, 10_000_000]);
        let file = table.finish(Duration::from_secs(1), 10_000_000).unwrap();
        let mut message = Vec::new();
        let read = GzDecoder::new(&file[..]).read_to_end(&mut message);
        assert_eq!(read.unwrap(), message.len());
        assert_eq!(message, EXPECTED);
    }
}
