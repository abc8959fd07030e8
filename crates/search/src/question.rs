//! A request as its client has written it. Each node parses it again, so the tree of a query is never sent.

use chronik_query::{Aggregation, Order, Query, Request, elastic};

use crate::error::QuestionError;

/// The request of a client, without its partitions.
#[derive(Debug, Clone, PartialEq)]
pub enum Question {
    /// A request in the query language.
    Native(Native),
    /// A request of the Elasticsearch subset.
    Elastic {
        /// The route.
        endpoint: ElasticEndpoint,
        /// The body of the HTTP request.
        body: Vec<u8>,
        /// The parameters of its URL, decoded.
        parameters: Vec<(String, String)>,
    },
}

/// A route of the Elasticsearch subset that searches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElasticEndpoint {
    /// `_search`.
    Search,
    /// `_count`.
    Count,
    /// `INDEX/_doc/ID`.
    Document {
        /// The topic.
        index: String,
        /// `partition-offset`.
        id: String,
    },
    /// The search with this number, from 0, of an `_msearch`.
    Subsearch(u32),
}

/// A request in the query language. The tallies of its answer are those of the facets, then that of the histogram.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Native {
    /// Empty for all records.
    #[prost(string, tag = "1")]
    pub query: String,
    /// The earliest timestamp of a hit.
    #[prost(int64, optional, tag = "2")]
    pub from_ms: Option<i64>,
    /// Hits are before this timestamp.
    #[prost(int64, optional, tag = "3")]
    pub to_ms: Option<i64>,
    /// Otherwise the newest hit is the first.
    #[prost(bool, tag = "4")]
    pub is_oldest_first: bool,
    /// See [`Request::limit`].
    #[prost(uint32, tag = "5")]
    pub limit: u32,
    /// See [`Request::count_up_to`].
    #[prost(uint64, tag = "6")]
    pub count_up_to: u64,
    /// The fields whose values are counted.
    #[prost(string, repeated, tag = "7")]
    pub facets: Vec<String>,
    /// The interval of a histogram; 0 lets the search choose it.
    #[prost(int64, optional, tag = "8")]
    pub histogram_ms: Option<i64>,
    /// See [`Request::lists_fields`].
    #[prost(bool, tag = "9")]
    pub lists_fields: bool,
}

impl Question {
    /// Returns the request for the engine. Relative times count from `now_ms`.
    ///
    /// # Errors
    /// [`QuestionError`].
    pub fn request(&self, now_ms: i64) -> Result<Request, QuestionError> {
        let request = match self {
            Question::Native(native) => native.request(now_ms)?,
            Question::Elastic { endpoint, body, parameters } => {
                let parameters: Vec<_> = parameters.iter().map(|(name, value)| (&**name, &**value)).collect();
                endpoint.translate(body, &parameters, now_ms)?.request
            }
        };
        request.check()?;
        Ok(request)
    }
}

impl Native {
    fn request(&self, now_ms: i64) -> Result<Request, QuestionError> {
        let facets = self.facets.iter().map(|field| Aggregation::facet(field));
        let histogram = self.histogram_ms.map(|ms| Aggregation::histogram((ms > 0).then_some(ms)));
        Ok(Request {
            order: if self.is_oldest_first { Order::Oldest } else { Order::Newest },
            limit: self.limit as usize,
            count_up_to: self.count_up_to,
            aggregations: facets.chain(histogram).collect(),
            lists_fields: self.lists_fields,
            ..Request::new(Query::parse(&self.query, now_ms)?.between(self.from_ms, self.to_ms))
        })
    }
}

impl ElasticEndpoint {
    fn translate(
        &self,
        body: &[u8],
        parameters: &[(&str, &str)],
        now_ms: i64,
    ) -> Result<elastic::Search, elastic::Error> {
        match self {
            ElasticEndpoint::Search => elastic::Search::parse(body, parameters, now_ms),
            ElasticEndpoint::Count => elastic::Search::count(body, parameters, now_ms),
            ElasticEndpoint::Document { index, id } => elastic::Search::document(index, id, parameters),
            ElasticEndpoint::Subsearch(number) => {
                let mut searches = elastic::Search::parse_many(body, &[], parameters, now_ms)?.into_iter();
                let reason = format!("[_msearch] has no search with the number {number}");
                let absent = elastic::Error { status: 400, kind: "illegal_argument_exception", reason };
                searches.nth(*number as usize).ok_or(absent)?.search
            }
        }
    }
}
