//! Lines of a checkpoint file. Mirrors org.apache.kafka.server.common.CheckpointFile.

/// Version 0, the number of entries, one entry a line (Java: `CheckpointFile`).
pub fn format_lines(lines: impl ExactSizeIterator<Item = String>) -> String {
    let mut out = format!("0\n{}\n", lines.len());
    for line in lines {
        out.push_str(&line);
        out.push('\n');
    }
    out
}

/// Reads what `format_lines` wrote; an empty file has no entries.
pub fn parse_lines<T>(
    bytes: &[u8],
    parse: impl Fn(&[&str]) -> Option<T>,
) -> Result<Vec<T>, String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "is not text".to_owned())?;
    let mut lines = text.lines();
    match lines.next() {
        None => return Ok(Vec::new()),
        Some("0") => {}
        Some(version) => return Err(format!("line 1: unknown version {version:?}, expected 0")),
    }

    let Some(count) = lines.next() else {
        return Ok(Vec::new());
    };

    let count: usize =
        count.parse().map_err(|_| format!("line 2: {count:?} is not a number of entries"))?;
    let mut entries = Vec::new();
    for (i, line) in lines.enumerate() {
        let fields: Vec<&str> = line.split_whitespace().collect();
        entries.push(
            parse(&fields).ok_or_else(|| format!("line {}: malformed entry {line:?}", i + 3))?,
        );
    }

    if entries.len() != count {
        return Err(format!("line 2 announces {count} entries, but there are {}", entries.len()));
    }
    Ok(entries)
}
