//! Loading of settings from files, variables and flags, and the errors for invalid ones.

use clew_runtime::units::{ByteSize, HumanDuration};

use super::*;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TestConfig {
    http_addr: String,
    is_open: bool,
    members: Vec<String>,
    #[serde(deserialize_with = "deserialize_keywords")]
    colours: Vec<Colour>,
    flush: TestFlushConfig,
    token: Secret,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Colour {
    Red,
    Blue,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TestFlushConfig {
    max_age: HumanDuration,
    max_bytes: ByteSize,
    count: u32,
    share: f64,
}

impl Default for TestConfig {
    fn default() -> Self {
        TestConfig {
            http_addr: "0.0.0.0:3200".to_owned(),
            is_open: false,
            members: Vec::new(),
            colours: vec![Colour::Red],
            flush: TestFlushConfig {
                max_age: HumanDuration::seconds(60),
                max_bytes: ByteSize::mebi(64),
                count: 5,
                share: 0.5,
            },
            token: Secret::default(),
        }
    }
}

fn load_all(
    file: &[u8],
    env: &[(&str, &str)],
    set: &[&str],
) -> Result<LoadedConfig<TestConfig>, ConfigError> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("clew.yaml");
    std::fs::write(&path, file).unwrap();
    let env = env.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
    let set: Vec<String> = set.iter().map(|s| (*s).to_owned()).collect();
    load(Some(&path), env, &set)
}

fn load_text(yaml: &str, env: &[(&str, &str)], set: &[&str]) -> Result<TestConfig, ConfigError> {
    load_all(yaml.as_bytes(), env, set).map(|loaded| loaded.config)
}

#[test]
fn values_refer_to_variables() {
    let yaml = "# ${UNSET}\nmembers: ['${HOST}:1']\ntoken: ${CLEW_OWN}\nflush:\n  count: ${N:-7}\n";
    let env = [("HOST", "a"), ("CLEW_OWN", "x: #${y}")];
    let sample = load_text(yaml, &env, &["http_addr=${HOST}:2"]).unwrap();
    assert_eq!(sample.members, ["a:1"]);
    assert_eq!((sample.http_addr.as_str(), sample.flush.count), ("a:2", 7));
    assert_eq!(sample.token.reveal(), "x: #${y}");
    let error = load_text(yaml, &env[1..], &[]).unwrap_err().to_string();
    assert!(error.starts_with("config key members: the environment variable HOST is not set"));
}

#[test]
fn later_layers_win() {
    let yaml = "flush:\n  max_age: 2m\n  max_bytes: 1MiB\n";
    let env = [("CLEW_FLUSH_MAX_AGE", "90s"), ("HOME", "/x")];
    let sample = load_text(yaml, &env, &["http_addr=[::]:1", "flush.max_bytes=77"]).unwrap();
    assert_eq!(sample.flush.max_age, HumanDuration::seconds(90));
    assert_eq!(sample.flush.max_bytes, ByteSize(77));
    assert_eq!(sample.http_addr, "[::]:1");
}

#[test]
fn what_is_left_empty_keeps_its_default() {
    for yaml in ["", "flush:\n", "flush:\n  max_age:\n", "http_addr: ~\n", "---\n...\n"] {
        assert_eq!(load_text(yaml, &[], &[]).unwrap(), TestConfig::default(), "{yaml:?}");
    }
}

#[test]
fn values_may_be_spelled_in_any_way_that_their_type_allows() {
    let expected = load_text(
        "is_open: true\nmembers: ['a:1', 'b:1']\ncolours: [blue]\nhttp_addr: '1.10'\n\
         flush: {count: 500000, share: 1, max_age: 30d, max_bytes: 1GiB}\n",
        &[],
        &[],
    )
    .unwrap();
    for yaml in [
        "is_open: yes\nmembers: a:1, b:1\ncolours: Blue\nhttp_addr: 1.10\n\
         flush: {count: '500_000', share: '1.0', max_age: 30 days, max_bytes: 1Gi}\n",
        "is_open: 'ON'\nmembers:\n- a:1\n- b:1\ncolours:\n- BLUE\nhttp_addr: |\n  1.10\n\
         flush.count: 5e5\nFlush:\n  Share: 1\n  max-age: 720h\n  max_bytes: 1073741824\n",
    ] {
        assert_eq!(load_text(yaml, &[], &[]).unwrap(), expected, "{yaml}");
    }
    let env = [
        ("CLEW_IS_OPEN", "1"),
        ("CLEW_MEMBERS", "a:1,b:1"),
        ("clew_colours", "[blue]"),
        ("CLEW_HTTP_ADDR", "1.10"),
        ("CLEW_FLUSH_COUNT", "500000"),
        ("CLEW_FLUSH_SHARE", "1"),
    ];
    let set = ["flush={max_age: 30d}", "flush.max_bytes=1GiB"];
    assert_eq!(load_text("", &env, &set).unwrap(), expected);
    assert_eq!(load_text("", &[], &["members=[*]"]).unwrap().members, ["*"]);
    assert!(load_text("members: [a]", &[("CLEW_MEMBERS", "")], &[]).unwrap().members.is_empty());
}

#[test]
fn errors_name_the_key_the_origin_and_the_fix() {
    for (yaml, expected) in [
        (
            "flush:\n  max_agee: 2m\n",
            "config key flush.max_agee: unknown setting, did you mean max_age? (line 2 of the file)",
        ),
        ("zebra: 1\n", "config key zebra: unknown setting, use one of http_addr, is_open"),
        (
            "\nflush: {max_age: soon}\n",
            "config key flush.max_age: invalid duration \"soon\": use a number and a unit, such as \
             30s, 1h30m or 14d (line 2 of the file)",
        ),
        ("flush: {max_bytes: -1}\n", "config key flush.max_bytes: invalid size \"-1\""),
        ("flush: {count: -1}\n", "invalid value -1: use a whole number, 0 to 4294967295"),
        ("flush: {count: 2.5}\n", "invalid value 2.5: use a whole number"),
        ("flush: {count: many}\n", "invalid number \"many\""),
        ("flush: 5\n", "config key flush: this is a section"),
        ("is_open: maybe\n", "invalid value \"maybe\": use true or false"),
        (
            "http_addr: {a: 1}\n",
            "expected a single value, but found a section with nested settings",
        ),
        ("colours: [green]\n", "unknown variant `green`, expected `red` or `blue`"),
        ("\na: [\n", "clew.yaml, line 2: a bracket or quote that opens here is not closed"),
        ("just text\n", "clew.yaml, line 1: write settings as `key: value`"),
        ("- a\n", "write settings as `key: value`"),
    ] {
        let error = load_text(yaml, &[], &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{yaml:?}: {error}");
    }
    let variable = load_text("", &[("CLEW_FLUSH_AGE", "1s")], &[]).unwrap_err().to_string();
    assert_eq!(
        variable,
        "config key CLEW_FLUSH_AGE: unknown setting, did you mean CLEW_FLUSH_MAX_AGE?"
    );
    let invalid = load_text("", &[("CLEW_FLUSH_MAX_AGE", "5")], &[]).unwrap_err().to_string();
    assert!(invalid.ends_with("add a unit, such as 5s (from CLEW_FLUSH_MAX_AGE)"), "{invalid}");
}

#[test]
fn duplicate_keys_and_unknown_lower_case_variables_only_warn() {
    let file = b"\xef\xbb\xbfflush: {count: 1}\r\nhttp_addr: a\r\nflush: {share: 1}\r\n";
    let LoadedConfig { config, warnings } =
        load_all(file, &[("clew_flsh_count", "3")], &[]).unwrap();
    assert_eq!(
        (config.flush.count, config.flush.share),
        (5, 1.0),
        "the later section counts alone"
    );
    let [repeated, variable] = warnings.as_slice() else { panic!("{warnings:?}") };
    assert!(repeated.ends_with("\"flush\" is set on line 1 and again on line 3: line 3 wins"));
    assert!(variable.contains("did you mean CLEW_FLUSH_COUNT?"), "{variable}");
}

#[test]
fn texts_stay_texts_whatever_they_look_like() {
    for text in ["", "1", "0123", "true", "null", "~", "1e5", "[a]", "a # b", "{a}", "*", "&a"] {
        let sample = load_text("", &[("CLEW_HTTP_ADDR", text)], &[]).unwrap();
        assert_eq!(sample.http_addr, text);
        let setting = format!("token={text}");
        assert_eq!(load_text("", &[], &[setting.as_str()]).unwrap().token.reveal(), text);
    }
    let quoted = load_text("", &[], &["http_addr='1'"]).unwrap();
    assert_eq!(quoted.http_addr, "1");
}

#[test]
fn service_links_of_kubernetes_are_passed_over() {
    let links = [
        ("CLEW_SERVICE_HOST", "10.0.0.1"),
        ("CLEW_SERVICE_PORT_HTTP", "3200"),
        ("CLEW_PORT", "tcp://10.0.0.1:3200"),
        ("CLEW_QUERIER_PORT_3200_TCP_ADDR", "10.0.0.1"),
    ];
    assert_eq!(load_text("", &links, &[]).unwrap(), TestConfig::default());
}

#[test]
fn a_file_in_another_encoding_is_refused_with_the_way_to_convert_it() {
    let error = load_all(b"flush: {count: 1}\nhttp_addr: gr\xfcn\n", &[], &[]).unwrap_err();
    let error = error.to_string();
    assert!(
        error.contains("line 2: the text is neither UTF-8") && error.contains("iconv"),
        "{error}"
    );
}

#[test]
fn missing_and_oversized_files_are_refused() {
    let read = |path: &str| read_file(Path::new(path)).unwrap_err().to_string();
    assert!(read("/nowhere/clew.yaml").contains("cannot read the config file /nowhere/clew.yaml"));
    assert!(read("/dev/zero").contains("larger than 16MiB"));
}
