//! The limits of a search. A request beyond one of them is refused before any record is read.

/// The length of a query.
pub const QUERY_BYTES_MAX: usize = 16 << 10;
/// The conditions of a query.
pub const CLAUSES_MAX: usize = 256;
/// The levels of parentheses and negations in a query.
pub const DEPTH_MAX: usize = 32;
/// The words of a phrase.
pub const PHRASE_WORDS_MAX: usize = 256;
/// The length of a pattern, or of a text with wildcards.
pub const PATTERN_BYTES_MAX: usize = 256;
/// The patterns of a query.
pub const PATTERNS_MAX: usize = 8;
/// The size of a compiled pattern. Matching takes time in proportion to it.
pub const COMPILED_PATTERN_BYTES_MAX: usize = 16 << 10;
/// The length of a value to which a pattern is applied. A record that depends on a longer one is reported as missing.
pub const PATTERN_INPUT_BYTES_MAX: usize = 1 << 20;
/// The hits of a page.
pub const HITS_MAX: usize = 1000;
/// The bytes of the hits of a page. A larger record gets a page of its own.
pub const PAGE_BYTES_MAX: usize = 8 << 20;
/// The aggregations of a request, with those within others.
pub const AGGREGATIONS_MAX: usize = 32;
/// The buckets of an aggregation, with those of the aggregations within it.
pub const BUCKETS_MAX: usize = 10_000;
/// The length of a value that gets a bucket of a facet.
pub const FACET_VALUE_BYTES_MAX: usize = 1024;
/// The values of one field of one record that an aggregation takes.
pub const VALUES_PER_RECORD_MAX: usize = 4096;
/// The names in a list of fields.
pub const FIELDS_MAX: usize = 1000;
/// The length of a name in a list of fields. Fields with longer names can be searched all the same.
pub const FIELD_NAME_BYTES_MAX: usize = 255;
/// The decompressed records of a batch. A source reports a larger batch as too large.
pub const BATCH_BYTES_MAX: usize = 64 << 20;
