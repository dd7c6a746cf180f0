//! The CPU profile: resolves sampled addresses to function names.
use std::collections::HashMap;
use std::io;
use std::ptr;

use crate::telemetry::pprof::sampler::{self, PERIOD, StackSamples};
use crate::telemetry::pprof::stack_table::{CodeLine, StackTable};

/// The function that notes the stacks. It is the innermost one of each sample, so it is omitted.
const HANDLER: &str = "pprof::sampler::on_signal";

/// What is known of an address.
struct Resolved {
    /// The inlined functions come first, and the one that has their code last.
    places: Vec<u64>,
    is_handler: bool,
}

/// Returns the file for `go tool pprof`. Takes up to some seconds, because it reads the program's tables.
pub(crate) fn file(samples: &StackSamples) -> io::Result<Vec<u8>> {
    let mut table = StackTable::new([["samples", "count"], ["cpu", "nanoseconds"]]);
    let mut resolved: HashMap<usize, Resolved> = HashMap::new();
    let period = u64::from(PERIOD.subsec_nanos());
    for stack in &samples.stacks {
        for address in stack {
            let entry = resolved.entry(*address);
            entry.or_insert_with(|| resolve(*address, &mut table));
        }
        let functions: Vec<&Resolved> = stack.iter().map(|it| &resolved[it]).collect();
        let handler = functions.iter().position(|it| it.is_handler);
        // Behind the handler is the system's code that called it.
        let interrupted = handler.map_or(0, |handler| handler + 2);
        let places = functions.iter().skip(interrupted).flat_map(|it| &it.places);
        table.add(places.copied().collect(), [1, period]);
    }
    // It has the program's tables in memory.
    backtrace::clear_symbol_cache();
    table.finish(samples.lasted, period)
}

fn resolve(address: usize, table: &mut StackTable) -> Resolved {
    let mut resolved = Resolved {
        places: Vec::new(),
        is_handler: false,
    };
    backtrace::resolve(ptr::without_provenance_mut(address), |symbol| {
        let Some(name) = symbol.name() else {
            return;
        };
        let file = symbol.filename().map(|file| file.to_string_lossy());
        let file = file.unwrap_or_default().into_owned();
        // Without the hash that the compiler adds.
        let function = format!("{name:#}");
        let line = CodeLine {
            function: with_module(&function, &file).unwrap_or(function),
            linker_name: String::from_utf8_lossy(name.as_bytes()).into_owned(),
            file,
            line: symbol.lineno().unwrap_or_default(),
        };
        resolved.is_handler |= line.function.ends_with(HANDLER);
        resolved.places.push(table.place(&line));
    });
    if resolved.places.is_empty() {
        let function = if sampler::is_kernel_code(address) {
            "[vdso]".to_owned()
        } else {
            format!("{address:#x}")
        };
        resolved.places.push(table.place(&CodeLine {
            function,
            ..CodeLine::default()
        }));
    }
    resolved
}

/// Puts its module in front of the name of an inlined Rust function; `None` for any other function. The program's
/// tables only have a short name for these, and pprof would add up all functions that are called `poll`.
fn with_module(function: &str, file: &str) -> Option<String> {
    let name = function.split('<').next()?;
    if name.is_empty() || name.contains("::") {
        return None;
    }
    let (folder, module) = file.strip_suffix(".rs")?.rsplit_once("/src/")?;
    let folder = folder.rsplit('/').next()?;
    // The folder of a library ends with its version.
    let is_word = |part: &&str| !part.contains('.');
    let package: Vec<&str> = folder.split('-').take_while(is_word).collect();
    let module = module
        .split('/')
        .filter(|part| !["lib", "main", "mod"].contains(part));
    let module: String = module.flat_map(|part| [part, "::"]).collect();
    Some(format!("{}::{module}{name}", package.join("_")))
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;
    use std::io::Read as _;
    use std::time::Duration;

    use flate2::read::GzDecoder;
    use rustix::time::{ClockId, clock_gettime};

    use super::*;
    use crate::telemetry::pprof::sampler::Sampling;

    /// Returns the CPU time that this thread has used.
    fn used() -> Duration {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        let seconds = time.tv_sec.try_into().unwrap();
        Duration::new(seconds, time.tv_nsec.try_into().unwrap())
    }

    #[inline(never)]
    fn burn_for_the_profile(time: Duration) {
        let end = used() + time;
        while used() < end {
            black_box((0..10_000_u64).map(black_box).sum::<u64>());
        }
    }

    #[test]
    fn inlined_functions_get_their_module() {
        for (function, file, named) in [
            ("hash", "/yin/api/src/a/b.rs", Some("api::a::b::hash")),
            (
                "poll<a::B>",
                "/c/h-b-1.0.0-rc.1/src/lib.rs",
                Some("h_b::poll"),
            ),
            ("api::a::hash", "/yin/api/src/a.rs", None),
            ("<a::B as c::D>::poll", "/yin/api/src/a.rs", None),
            ("malloc", "/jemalloc/src/jemalloc.c", None),
        ] {
            assert_eq!(with_module(function, file).as_deref(), named, "{function}");
        }
    }

    #[test]
    fn a_busy_function_is_named_and_the_handler_is_not_counted() {
        let sampling = Sampling::start().unwrap();
        burn_for_the_profile(Duration::from_millis(300));
        let samples = sampling.end().unwrap();
        assert!(samples.stacks.len() > 3, "{}", samples.stacks.len());
        let file = file(&samples).unwrap();
        let mut message = Vec::new();
        GzDecoder::new(&file[..]).read_to_end(&mut message).unwrap();
        let message = String::from_utf8_lossy(&message);
        assert!(message.contains("burn_for_the_profile"), "{message}");

        // The timer is off, and the next profile begins with nothing. Other tests may use the CPUs before it
        // ends, but not each time.
        burn_for_the_profile(Duration::from_millis(50));
        let is_empty = |_| Sampling::start().unwrap().end().unwrap().stacks.len() < 3;
        assert!((0..10).any(is_empty), "the old samples came again");
    }
}
