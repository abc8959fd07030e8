//! Offsets as rows: the CSV and the tables of `kafka-consumer-groups.sh`, the lines of `kafka-get-offsets.sh`, the table
//! of `group describe`, and the same after a spreadsheet has saved them.

use std::collections::BTreeSet;

use super::committed::Offsets;
use crate::text::listed;

/// In the order in which they are tried. A space stands for any white space.
const SEPARATORS: [char; 6] = ['\t', ';', ',', '|', ':', ' '];
/// Headers in lower case, without separators. The first offset column that a table has is used.
const OFFSET_HEADERS: [&str; 5] = ["newoffset", "currentoffset", "committedoffset", "committed", "offset"];
const GROUP_HEADERS: [&str; 3] = ["group", "groupid", "consumergroup"];

/// The separator of a table, and the positions of its columns.
#[derive(Clone, Copy)]
struct Layout {
    separator: char,
    width: usize,
    group: Option<usize>,
    topic: usize,
    partition: usize,
    offset: usize,
}

struct Row {
    group: Option<String>,
    partition: (String, i32),
    /// None for the `-` of a partition without a committed offset.
    offset: Option<i64>,
}

/// Returns the offsets of `group`. Every line is a row, a header, a comment or a title above the table.
pub(super) fn parse(text: &str, group: &str) -> Result<Offsets, String> {
    let lines: Vec<(&str, usize)> = text.lines().zip(1..).filter(|(line, _)| !is_filler(line)).collect();
    let first_header = lines.iter().find(|(line, _)| header(line).is_some()).map_or(0, |(_, number)| *number);
    let (mut offsets, mut other_groups, mut layout) = (Offsets::new(), BTreeSet::new(), None);
    for (line, number) in lines {
        let at_line = |what: String| format!("line {number} {what}: `{}`", line.trim());
        if let Some(found) = header(line) {
            layout = Some(found.map_err(at_line)?);
            continue;
        }
        let read = layout.map_or_else(|| Layout::of_row(line), Ok).and_then(|layout| Ok((layout, layout.row(line)?)));
        let is_title = layout.is_none() && (number < first_header || !line.contains(char::is_numeric));
        let row = match read {
            Ok((used, row)) => {
                layout = Some(used);
                row
            }
            Err(_) if is_title => continue,
            Err(what) => return Err(at_line(what)),
        };
        match (row.group.filter(|name| name != group), row.offset) {
            (Some(other), _) => drop(other_groups.insert(other)),
            (None, Some(offset)) => {
                insert(&mut offsets, row.partition, offset).map_err(|what| format!("line {number}: {what}"))?;
            }
            (None, None) => {}
        }
    }
    if offsets.is_empty() && !other_groups.is_empty() {
        let names: Vec<&str> = other_groups.iter().map(String::as_str).collect();
        return Err(format!("the file holds no offset of group `{group}`: its rows name {}", listed("group", &names)));
    }
    Ok(offsets)
}

/// Adds an offset, unless the partition has another one already.
pub(super) fn insert(offsets: &mut Offsets, partition: (String, i32), offset: i64) -> Result<(), String> {
    match offsets.insert(partition.clone(), offset) {
        Some(earlier) if earlier != offset => {
            Err(format!("partition {} of topic `{}` has two offsets, {earlier} and {offset}", partition.1, partition.0))
        }
        _ => Ok(()),
    }
}

/// Empty rows, rules, comments, Excel's `sep=;`, and the remarks of Kafka's tool between its tables.
fn is_filler(line: &str) -> bool {
    let line = line.trim();
    !line.contains(char::is_alphanumeric)
        || ["#", "sep=", "Consumer group '"].iter().any(|start| line.starts_with(start))
}

/// Returns none if the line is no header.
fn header(line: &str) -> Option<Result<Layout, String>> {
    let (separator, cells) = split(line)?;
    let names: Vec<String> = cells.iter().map(|cell| cell.to_lowercase().replace(['-', '_', '.', ' '], "")).collect();
    let find = |wanted: &[&str]| wanted.iter().find_map(|wanted| names.iter().position(|name| name == wanted));
    let (topic, partition) = (find(&["topic", "topicname"]), find(&["partition", "partitionid"]));
    let offset = find(&OFFSET_HEADERS);
    // A topic or a group may have the name of a column.
    if partition.or(offset).is_none() || cells.iter().any(|cell| cell.parse::<i64>().is_ok()) {
        return None;
    }
    let (Some(topic), Some(partition), Some(offset)) = (topic, partition, offset) else {
        // Words with spaces between them may be a title.
        let is_title = separator == ' ' && topic.and(partition).is_none();
        return (!is_title)
            .then(|| Err("is a header without one of the columns topic, partition and offset".to_owned()));
    };
    if names.iter().filter(|name| **name == names[offset]).count() > 1 {
        return Some(Err("is a header with two columns of offsets".to_owned()));
    }
    Some(Ok(Layout { separator, width: cells.len(), group: find(&GROUP_HEADERS), topic, partition, offset }))
}

impl Layout {
    /// Without a header, the columns are `[GROUP,]TOPIC,PARTITION,OFFSET`.
    fn of_row(line: &str) -> Result<Layout, String> {
        let (separator, cells) = split(line).unwrap_or_else(|| (',', cells(line, ',')));
        let (width, filled) = (cells.len(), cells.iter().skip_while(|cell| cell.is_empty()).count());
        if !(3..=4).contains(&filled) {
            return Err(format!("has {filled} cells"));
        }
        let group = (filled == 4).then(|| width - 4);
        Ok(Layout { separator, width, group, topic: width - 3, partition: width - 2, offset: width - 1 })
    }

    fn row(&self, line: &str) -> Result<Row, String> {
        let cells = cells(line, self.separator);
        let needed =
            [self.topic, self.partition, self.offset].into_iter().chain(self.group).max().unwrap_or_default() + 1;
        // Client ids at the end of Kafka's table may contain spaces.
        let may_be_wider = self.separator == ' ' && needed < self.width;
        if cells.len() < needed || (cells.len() > self.width && !may_be_wider) {
            return Err(format!("has {} cells, and the table has {} columns", cells.len(), self.width));
        }
        let group = self.group.map(|column| cells[column].clone());
        if cells[self.topic].is_empty() || group.as_deref() == Some("") {
            return Err("has an empty cell for the topic or the group".to_owned());
        }
        let offset = Some(&cells[self.offset]).filter(|cell| *cell != "-").map(|cell| number(cell, "offset"));
        let partition = (cells[self.topic].clone(), number(&cells[self.partition], "partition")?);
        Ok(Row { group, partition, offset: offset.transpose()? })
    }
}

/// Reads a whole number. `1,200` and `1.200` have different meanings in different countries, and are refused.
fn number<T: std::str::FromStr>(cell: &str, column: &str) -> Result<T, String> {
    let digits = [".0", ".00"].iter().find_map(|zeros| cell.strip_suffix(zeros)).unwrap_or(cell);
    let number = digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()));
    number.ok_or_else(|| format!("has the {column} `{cell}`; write digits only, without a sign or separators"))
}

/// Splits a line at the first separator that gives three cells or more.
fn split(line: &str) -> Option<(char, Vec<String>)> {
    SEPARATORS.into_iter().map(|separator| (separator, cells(line, separator))).find(|(_, cells)| cells.len() >= 3)
}

/// Returns the cells without their quotes (RFC 4180), and without the empty cells at the end.
fn cells(line: &str, separator: char) -> Vec<String> {
    let (mut cells, mut cell, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut letters = line.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' => is_quoted = !is_quoted,
            _ if !is_quoted && (letter == separator || (separator == ' ' && letter.is_whitespace())) => {
                cells.push(std::mem::take(&mut cell));
            }
            _ => cell.push(letter),
        }
    }
    cells.push(cell);
    let trimmed = cells.iter().map(|cell| cell.trim().to_owned());
    let mut cells: Vec<String> = trimmed.filter(|cell| separator != ' ' || !cell.is_empty()).collect();
    while cells.pop_if(|cell| cell.is_empty()).is_some() {}
    cells
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_of_tools_and_spreadsheets_are_read() {
        let expected = Offsets::from([(("t".to_owned(), 0), 5), (("t".to_owned(), 1), 1200)]);
        for text in [
            "t:0:5\nt:1:1200\n",
            "sep=;\nt;0;5;\n;;\nt;1;1200.0;\nt;0;5\n",
            "Offsets of 2026-12-20,,\n\nOffset,Topic,Partition,Note\n5,t,0,\"a, b\"\n1200,t,1\n",
            "# saved\n\"g\",t,0,5\n\"h,i\",t,0,9\ng,t,1,1200",
            "\nConsumer group 'g' has no active members.\n\nGROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG\n\
             g  t  0  5  9  4\ng  t  1  1200  1200  0\ng  t  2  -  0  -\n",
            "g  Empty, 0 members, lag 4, coordinator 1\n\nTOPIC  PARTITION  COMMITTED  END\nt  0  5  9\nt  1  1200  1200",
        ] {
            assert_eq!(parse(text, "g").as_ref(), Ok(&expected), "{text}");
        }
    }

    #[test]
    fn a_row_that_could_be_misread_is_named() {
        for (text, expected) in [
            ("t,0,\"1,200\"\nt,1,7", "line 1 has the offset `1,200`"),
            ("t;0;1.200", "line 1 has the offset `1.200`"),
            ("t,0,1.8E+12", "line 1 has the offset"),
            ("t,1,7\nt,0,1,200", "line 2 has 4 cells"),
            ("t,0,1,200\nt,1,7", "line 2 has 3 cells"),
            ("t,0,1,200", "its rows name group `t`"),
            ("t,0,5\nt,0,6", "two offsets, 5 and 6"),
            ("topic,partition,lag\nt,0,5", "line 1 is a header without"),
            ("t,0,5\nTotal,,5", "line 2 has the partition"),
        ] {
            let error = parse(text, "g").expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
