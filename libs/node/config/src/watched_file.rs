//! A file that is reloaded when it changes. While it is invalid, the last valid contents stay in
//! effect.

use std::sync::Arc;
use std::time::Duration;

use clew_runtime::{Clock, StopToken};
use parking_lot::{Mutex, RwLock};
use prometheus::IntGauge;

use crate::{ConfigError, read_text_file};

/// How often the file is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Parses the contents of a file, or returns a message for the operator.
type FileParser<T> = Box<dyn Fn(&str) -> Result<T, String> + Send + Sync>;

/// The last valid contents of a file, parsed.
pub struct WatchedFile<T> {
    path: String,
    parse: FileParser<T>,
    value: RwLock<Arc<T>>,
    /// The result of the last read, even if it was invalid.
    last_read: Mutex<Result<String, String>>,
    failed: IntGauge,
}

impl<T> WatchedFile<T> {
    /// Reads the file that the setting `key` names. `failed` is 1 while the file is wrong.
    ///
    /// # Errors
    /// [`ConfigError`] if it cannot be read or is wrong.
    pub fn open(
        key: &str,
        path: &str,
        failed: IntGauge,
        parse: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
    ) -> Result<WatchedFile<T>, ConfigError> {
        let invalid = |message: String| ConfigError::Key {
            key: key.to_owned(),
            message: format!("{path}: {message}"),
        };
        let text = read_small_file(path).map_err(invalid)?;
        let value = RwLock::new(Arc::new(parse(&text).map_err(invalid)?));
        let (path, last_read) = (path.to_owned(), Mutex::new(Ok(text)));
        Ok(WatchedFile { path, parse: Box::new(parse), value, last_read, failed })
    }

    /// The last valid contents.
    pub fn current(&self) -> Arc<T> {
        self.value.read().clone()
    }

    /// Polls the file until `stop`.
    pub async fn watch(&self, clock: &Clock, stop: &StopToken) {
        while stop.run_until_stopped(clock.sleep(POLL_INTERVAL)).await.is_some() {
            self.reload();
        }
    }

    /// Reloads the file if it has changed and is valid.
    pub fn reload(&self) {
        let (found, mut last_read) = (read_small_file(&self.path), self.last_read.lock());
        if *last_read == found {
            return;
        }
        let parsed = found.as_ref().map_err(Clone::clone).and_then(|text| (self.parse)(text));
        let path = &self.path;
        self.failed.set(i64::from(parsed.is_err()));
        match parsed {
            Ok(value) => {
                tracing::info!(path, "using a changed file");
                *self.value.write() = Arc::new(value);
            }
            Err(error) => {
                tracing::warn!(
                    path,
                    error,
                    "cannot use the changed file, what it said before still counts"
                );
            }
        }
        *last_read = found;
    }
}

/// Like [`read_text_file`], with an error that can be compared with the previous one.
///
/// # Errors
/// A message for the operator.
pub fn read_small_file(path: &str) -> Result<String, String> {
    read_text_file(path).map_err(|error| format!("cannot read it: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Result<u32, String> {
        text.trim().parse().map_err(|_| "no number".to_owned())
    }

    #[test]
    fn an_invalid_change_keeps_the_previous_value() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("number");
        let shown = path.display().to_string();
        let failed = IntGauge::new("failed", "x").unwrap();
        let open = || WatchedFile::open("a.file", &shown, failed.clone(), number);
        let error = open().err().unwrap().to_string();
        assert!(error.starts_with("config key a.file: ") && error.contains(&shown), "{error}");
        std::fs::write(&path, "1").unwrap();
        let file = open().unwrap();
        let after = |text: &str| {
            std::fs::write(&path, text).unwrap();
            file.reload();
            (*file.current(), failed.get())
        };
        assert_eq!(
            [after("1"), after("2"), after("x"), after("3")],
            [(1, 0), (2, 0), (2, 1), (3, 0)]
        );
        for (bytes, expected) in [(&b"4 \xfc"[..], (3, 1)), (&b"\xff\xfe5\0"[..], (5, 0))] {
            std::fs::write(&path, bytes).unwrap();
            file.reload();
            assert_eq!((*file.current(), failed.get()), expected);
        }
        std::fs::remove_file(&path).unwrap();
        file.reload();
        assert_eq!((*file.current(), failed.get()), (5, 1));
        std::fs::write(&path, " ".repeat(17 << 20)).unwrap();
        assert!(read_small_file(&shown).unwrap_err().contains("larger than 16MiB"));
    }
}
