//! The setting `trace_horizon`, and its deprecated names in the sections of roles.

use crate::Config;

impl Config {
    /// Decides on one trace horizon and gives it to all roles. Returns a warning for each
    /// deprecated key whose value is not used.
    ///
    /// `trace_horizon` comes first. Without it, the key of the ingester comes before that of the
    /// querier, because it decided which traces were marked as split.
    pub fn resolve_trace_horizon(&mut self) -> Vec<String> {
        let default = clew_ingester::IngesterConfig::default().trace_horizon;
        let mut deprecated = vec![
            ("ingester.trace_horizon", self.ingester.trace_horizon),
            ("querier.trace_horizon", self.querier.trace_horizon),
        ];
        deprecated.retain(|(_, value)| *value != default);
        // Sampling rules that allow for the horizon of the ingester must not be refused because of
        // the querier's.
        let inherited = deprecated.first().map(|(_, value)| *value).filter(|value| {
            let mut candidate = self.clone();
            candidate.ingester.trace_horizon = *value;
            candidate.check_sampling().is_ok()
        });
        let horizon = self.trace_horizon.or(inherited).unwrap_or(self.ingester.trace_horizon);
        self.trace_horizon = Some(horizon);
        self.ingester.trace_horizon = horizon;
        self.querier.trace_horizon = horizon;
        let ignored = deprecated.into_iter().filter(|(_, value)| *value != horizon);
        let warning = |(key, value)| {
            format!(
                "{key}: ignoring {value}, because all roles use one trace horizon, which is \
                 {horizon}: set only trace_horizon"
            )
        };
        ignored.map(warning).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The horizon, and the keys that are warned about.
    fn resolve(settings: &[&str]) -> (String, Vec<String>) {
        let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
        let mut config: Config = clew_config::load(None, [], &settings).unwrap().config;
        let warnings = config.resolve_trace_horizon();
        config.check().unwrap();
        let horizon = config.trace_horizon.unwrap();
        assert_eq!([config.ingester.trace_horizon, config.querier.trace_horizon], [horizon; 2]);
        assert!(config.resolve_trace_horizon().is_empty());
        let key = |warning: &String| warning.split('.').next().unwrap().to_owned();
        (horizon.to_string(), warnings.iter().map(key).collect())
    }

    #[test]
    fn any_of_the_keys_sets_the_horizon_of_all_roles() {
        assert_eq!(resolve(&[]), ("1h".to_owned(), vec![]));
        for key in ["trace_horizon", "ingester.trace_horizon", "querier.trace_horizon"] {
            assert_eq!(resolve(&[&format!("{key}=3h")]), ("3h".to_owned(), vec![]), "{key}");
        }
    }

    #[test]
    fn a_value_that_is_not_used_is_warned_about() {
        let (ingester, querier) = ("ingester.trace_horizon=2s", "querier.trace_horizon=3h");
        assert_eq!(resolve(&[ingester, querier]), ("2s".to_owned(), vec!["querier".to_owned()]));
        let (horizon, warned) = resolve(&["trace_horizon=1h", ingester, querier]);
        assert_eq!((horizon.as_str(), warned.join(",").as_str()), ("1h", "ingester,querier"));
    }

    #[test]
    fn the_key_of_the_querier_does_not_invalidate_sampling_rules() {
        let settings = ["querier.trace_horizon=3h", "compactor.sampling.rules=keep 10% after 2h"];
        assert_eq!(resolve(&settings), ("1h".to_owned(), vec!["querier".to_owned()]));
    }
}
