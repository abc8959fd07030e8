//! Parses the value of a clause: a text, a pattern, a comparison, a range or a list.

use super::error::QueryError;
use super::scanner::Text;
use super::{Name, Parser};
use crate::limits::CLAUSES_MAX;
use crate::query::clause::{self, Refusal};
use crate::query::{Expr, Field, Limit, Pattern, Range, Target, Test};

type End = Option<Limit<Vec<u8>>>;

impl<'a> Parser<'a> {
    /// `name` is the field, if the clause has one.
    pub(super) fn value(&mut self, name: Option<&Name>) -> Result<Expr, QueryError> {
        if let Some(lucene) = self.lucene {
            return self.lucene_value(lucene, name);
        }
        let start = self.scanner.at();
        if let Some(name) = name
            && let Some((low, high)) = self.range()?
        {
            return self.refused_from(
                start,
                clause::range(&name.target, low, high, &self.time_of(&name.target), Range::native),
            );
        }
        let rest = self.scanner.rest();
        match name {
            _ if rest.starts_with('/') => self.pattern(name.unwrap_or(&Name::ANY)),
            _ if rest.starts_with("~\"") => self.fragment(name.unwrap_or(&Name::ANY)),
            Some(name) if rest.strip_prefix("IN").is_some_and(|rest| rest.trim_start().starts_with('[')) => {
                self.list(name)
            }
            Some(name) if self.scanner.eat("=") => {
                let text = self.operand("")?;
                self.refused_from(start, clause::whole(&name.target, text.glob, false, &self.time_of(&name.target)))
            }
            _ => {
                let text = self.operand("")?;
                self.warn_of_operators(&text, name.is_some());
                let clause = self.plain(name, text);
                self.refused_from(start, clause)
            }
        }
    }

    fn plain(&self, name: Option<&Name>, text: Text<'_>) -> Result<Expr, Refusal> {
        let is_null = name.is_some() && text.written == "null";
        let Name { target, is_whole } = name.unwrap_or(&Name::ANY);
        match target {
            _ if text.glob.is_everything() => Ok(clause::exists(target)),
            Target::Content(Field::Below(path)) if is_null && path.is_empty() => Ok(Expr::Tombstone),
            Target::Content(field) if is_null => Ok(Expr::Content(field.clone(), Test::Null)),
            Target::Content(field) if !is_whole => clause::phrase(field, text.glob)?.ok_or_else(|| Refusal {
                message: format!("`{}` has no letter or digit", text.written),
                hint: match text.written {
                    "&&" | "||" | "|" | "&" | "!" | "-" => {
                        "the operators are AND, OR, NOT, and `-` directly before a condition"
                    }
                    ">" | ">=" | "<" | "<=" | "=" | "==" | "!=" | ":" => {
                        "write a comparison without spaces: `amount:>100`"
                    }
                    _ => "search for punctuation with `~\"->\"`, or for a whole value with `field:=\"…\"`",
                },
            }),
            _ => clause::whole(target, text.glob, false, &self.time_of(target)),
        }
    }

    /// Notes text that is valid, but probably meant as an operator.
    fn warn_of_operators(&mut self, text: &Text<'_>, has_field: bool) {
        let written = text.written;
        let warning = if !has_field && ["and", "or", "not"].contains(&written) {
            format!("`{written}` is searched as a word; the operator is `{}`", written.to_uppercase())
        } else if !text.is_quoted() && ["<", ">", "!=", "=="].iter().any(|operator| written.contains(operator)) {
            format!("`{written}` is searched as text; a comparison is `field:>1`, `field:=a` or `-field:a`")
        } else {
            return;
        };
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    fn fragment(&mut self, name: &Name) -> Result<Expr, QueryError> {
        let start = self.scanner.at();
        self.scanner.eat("~");
        let text = self.operand("")?;
        match &name.target {
            Target::Content(field) => Ok(Expr::contains(field.clone(), text.glob.as_literal().unwrap_or_default())),
            Target::Position(coordinate) => self.refused_from(start, Err(clause::only_values(*coordinate))),
        }
    }

    fn pattern(&mut self, name: &Name) -> Result<Expr, QueryError> {
        let start = self.scanner.at();
        let pattern = Pattern::new(&self.scanner.pattern()?).map_err(|reason| Refusal {
            message: format!("the pattern is refused: {reason}"),
            hint: "write a short regular expression without look-around, back references and Unicode classes",
        });
        let clause = match &name.target {
            Target::Content(field) => pattern.map(|pattern| Expr::Content(field.clone(), Test::Pattern(pattern))),
            Target::Position(coordinate) => Err(clause::only_values(*coordinate)),
        };
        self.refused_from(start, clause)
    }

    fn list(&mut self, name: &Name) -> Result<Expr, QueryError> {
        let opening = self.scanner.at();
        self.scanner.eat("IN");
        self.scanner.after_space();
        self.scanner.eat("[");
        let mut alternatives = Vec::new();
        // The caller refuses a list with more than the limit.
        while alternatives.len() <= CLAUSES_MAX {
            if self.scanner.is_at_group_end() {
                return Err(self.scanner.error_from(opening, "the list is not closed", "add a `]`"));
            }
            if self.scanner.eat("]") {
                break;
            }
            if !self.scanner.eat(",") {
                let start = self.scanner.at();
                let text = self.operand(",]")?;
                let clause = clause::whole(&name.target, text.glob, false, &self.time_of(&name.target));
                alternatives.push(self.refused_from(start, clause)?);
            }
        }
        Ok(Expr::any(alternatives))
    }

    /// Reads a comparison or a range, if one is next.
    pub(super) fn range(&mut self) -> Result<Option<(End, End)>, QueryError> {
        for (operator, is_upper) in [(">=", false), (">", false), ("<=", true), ("<", true)] {
            if self.scanner.eat(operator) {
                let end = self.end("", operator.ends_with('='))?;
                return Ok(Some(if is_upper { (None, end) } else { (end, None) }));
            }
        }
        let includes_low = self.scanner.eat("[");
        if !includes_low && !self.scanner.eat("{") {
            return Ok(None);
        }
        let hint = "a range is `[1 TO 5]`, with `{` or `}` to leave out an end; a list is `IN [a b]`";
        self.scanner.after_space();
        let low = self.end("]}", includes_low)?;
        if !self.scanner.eat_keyword("TO") {
            return Err(self.scanner.error_here("`TO` is missing", hint));
        }
        self.scanner.after_space();
        let high = self.end("]}", true)?;
        self.scanner.after_space();
        let is_included = self.scanner.eat("]");
        if !is_included && !self.scanner.eat("}") {
            return Err(self.scanner.error_here("the range is not closed", hint));
        }
        Ok(Some((low, high.map(|limit| Limit { is_included, ..limit }))))
    }

    fn end(&mut self, stops: &str, is_included: bool) -> Result<End, QueryError> {
        let start = self.scanner.at();
        let text = self.operand(stops)?;
        match text.glob.as_literal() {
            Some(bytes) => Ok(Some(Limit { value: bytes.to_vec(), is_included })),
            None if text.glob.is_everything() => Ok(None),
            None => Err(self.scanner.error_from(
                start,
                "an end of a range has a wildcard",
                "write a value, or `*` for no end",
            )),
        }
    }

    /// Reads a text that must be there.
    pub(super) fn operand(&mut self, stops: &str) -> Result<Text<'a>, QueryError> {
        let text = self.scanner.text(stops)?;
        if text.written.is_empty() {
            return Err(self.scanner.error_here("a value is missing", "write it without a space: `amount:>100`"));
        }
        Ok(text)
    }

    fn time_of<'t>(&self, target: &'t Target) -> impl Fn(&Limit<Vec<u8>>, bool) -> Option<i64> + use<'a, 't> {
        let now_ms = self.now_ms;
        move |limit, _| clause::plain_time(target, &limit.value, now_ms)
    }

    pub(super) fn refused_from<T>(&self, start: usize, result: Result<T, Refusal>) -> Result<T, QueryError> {
        result.map_err(|Refusal { message, hint }| self.scanner.error_from(start, message, hint))
    }
}
