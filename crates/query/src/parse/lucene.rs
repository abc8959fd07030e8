//! The parts in which Lucene's syntax differs from the query language.
//!
//! Lucene has no precedence: a group is a list of required, optional and prohibited clauses, and an operator changes
//! only its two neighbours. `a AND b OR c` therefore requires `a` and `b`.

use super::error::QueryError;
use super::{Name, Parser};
use crate::query::clause::{self, Joining, Refusal, TimeOf};
use crate::query::{Expr, Range, Target};

/// The options of a `query_string`.
pub(crate) struct Lucene<'a> {
    /// Whether the default operator is AND.
    pub(crate) needs_all: bool,
    /// The fields of a clause that names none.
    pub(crate) default_names: &'a [Name],
    pub(crate) name_of: &'a dyn Fn(&str) -> Result<Name, Refusal>,
    pub(crate) time_of: TimeOf<'a>,
}

impl Lucene<'_> {
    pub(crate) fn parse(&self, text: &str) -> Result<Expr, QueryError> {
        if text.trim().is_empty() {
            return Ok(Expr::NOTHING);
        }
        Parser::new(text, 0, Some(self))?.whole_text()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occurrence {
    Required,
    Optional,
    Prohibited,
}

impl Parser<'_> {
    pub(super) fn lucene_group(&mut self, lucene: &Lucene<'_>, scope: Option<&Name>) -> Result<Expr, QueryError> {
        let mut clauses: Vec<(Occurrence, Expr)> = Vec::new();
        while clauses.is_empty() || !self.scanner.is_at_group_end() {
            let mut eat =
                |words: [&str; 2]| !clauses.is_empty() && words.iter().any(|word| self.scanner.eat_keyword(word));
            let after_and = eat(["AND", "&&"]);
            let after_or = !after_and && eat(["OR", "||"]);
            match clauses.last_mut() {
                None | Some((Occurrence::Prohibited, _)) => {}
                Some((previous, _)) if after_and => *previous = Occurrence::Required,
                Some((previous, _)) if after_or && lucene.needs_all => *previous = Occurrence::Optional,
                Some(_) => {}
            }
            let occurrence = if self.scanner.eat_keyword("NOT") || self.scanner.eat("-") || self.scanner.eat("!") {
                Occurrence::Prohibited
            } else {
                let has_plus = self.scanner.eat("+");
                let is_required = if lucene.needs_all { !after_or } else { has_plus || after_and };
                if is_required { Occurrence::Required } else { Occurrence::Optional }
            };
            clauses.push((occurrence, self.primary(scope)?));
            self.skip_boost()?;
        }
        let of_kind =
            |kind| clauses.iter().filter(move |(occurrence, _)| *occurrence == kind).map(|(_, part)| part.clone());
        let mut parts: Vec<Expr> = of_kind(Occurrence::Required).collect();
        if parts.is_empty() && of_kind(Occurrence::Optional).next().is_some() {
            parts.push(Expr::any(of_kind(Occurrence::Optional).collect()));
        }
        parts.extend(of_kind(Occurrence::Prohibited).map(Expr::negated));
        Ok(Expr::all(parts))
    }

    /// A boost changes only the score. `~` changes the hits.
    fn skip_boost(&mut self) -> Result<(), QueryError> {
        if self.scanner.eat("^") {
            self.operand("~")?;
        }
        if self.scanner.rest().starts_with('~') {
            let message = "fuzzy and proximity queries are not supported";
            return Err(self.scanner.error_here(message, "remove the `~`, or use a wildcard"));
        }
        Ok(())
    }

    pub(super) fn lucene_exists(&mut self, lucene: &Lucene<'_>, start: usize) -> Result<Expr, QueryError> {
        let written = self.operand("^~")?.written.trim_matches('"');
        let name = self.refused_from(start, (lucene.name_of)(written))?;
        self.counted(start, clause::exists(&name.target))
    }

    pub(super) fn lucene_value(&mut self, lucene: &Lucene<'_>, name: Option<&Name>) -> Result<Expr, QueryError> {
        let start = self.scanner.at();
        let names = name.map_or(lucene.default_names, std::slice::from_ref);
        if let Some((low, high)) = self.range()? {
            let clause =
                |name: &Name| clause::range(&name.target, low.clone(), high.clone(), lucene.time_of, Range::elastic);
            return self.refused_from(start, names.iter().map(clause).collect::<Result<_, _>>().map(Expr::any));
        }
        if self.scanner.rest().starts_with('/') {
            let message = "regular expressions are not supported in query_string";
            return Err(self.scanner.error_here(message, "put a path in quotes, or use a wildcard"));
        }
        let text = self.operand("^~")?;
        let clause = |name: &Name| match &name.target {
            target if text.glob.is_everything() => Ok(clause::exists(target)),
            Target::Content(field) if !name.is_whole => clause::tokens(
                field,
                text.glob.clone(),
                Joining::of(text.is_quoted(), lucene.needs_all),
                lucene.time_of,
            ),
            target => clause::whole(target, text.glob.clone(), false, lucene.time_of),
        };
        self.refused_from(start, names.iter().map(clause).collect::<Result<_, _>>().map(Expr::any))
    }
}
