//! etc/completions: made from `src/cli/commands.md`.

use std::fmt::Write;

use picored::delivery::EventKind;

use super::commands::{TABLE, long_name, spellings, value_name};
use super::table::{Field, Row};
use super::{UPDATE, is_up_to_date, settings};

/// The kind of value that an argument takes.
#[derive(Clone, Copy, PartialEq)]
enum What {
    /// A name that the daemon knows.
    Members,
    Apps,
    Handlers,
    /// One of these words, which are separated by `|`.
    Words(&'static str),
    Events,
    Levels,
    Files,
    /// Free text, which is not completed.
    Anything,
}

/// Returns the kinds of a command's positional arguments.
fn places(command: &'static Row) -> Vec<What> {
    let place = |word: &'static str| match word.contains('|') {
        true => What::Words(word),
        false => offered(command, word.trim_matches(['[', ']', '.'])),
    };
    command.words("words").into_iter().map(place).collect()
}

/// Reads the field `complete` of a word or an option.
fn offered(command: &Row, argument: &str) -> What {
    match command.all("complete").find(|field| field.qualifiers == [argument]).map(|field| &*field.value) {
        None => What::Anything,
        Some("members") => What::Members,
        Some("apps") => What::Apps,
        Some("handlers") => What::Handlers,
        Some("events") => What::Events,
        Some("levels") => What::Levels,
        Some("times") => What::Words("15m|1h|8h|1d"),
        Some(other) => panic!("{} {argument}: cannot complete {other}", command.name),
    }
}

fn events() -> String {
    let events = EventKind::ALL.map(EventKind::as_str);
    events.join(" ")
}

/// An option's spellings, value and short description.
struct Option_ {
    typed: Vec<String>,
    value: Option<What>,
    said: String,
}

fn global() -> Vec<Option_> {
    let option = |typed: &[&str], value, said: &str| Option_ {
        typed: typed.iter().map(|&typed| typed.to_owned()).collect(),
        value,
        said: said.into(),
    };
    vec![
        option(&["-c", "--config"], Some(What::Files), "use this configuration file"),
        option(&["--socket"], Some(What::Files), "use this control socket"),
        option(&["-h", "--help"], None, "print help"),
        option(&["-V", "--version"], None, "print the version"),
    ]
}

fn of(command: &Row) -> Vec<Option_> {
    let option = |field: &Field| Option_ {
        typed: spellings(field).into_iter().map(String::from).collect(),
        value: value_name(field).map(|_| offered(command, &format!("--{}", long_name(field)))),
        said: field.value.clone(),
    };
    command.all("option").map(option).collect()
}

/// Returns the bash code for the candidates.
fn in_bash(what: What) -> String {
    match what {
        What::Members => "$(_picored_names members)".into(),
        What::Apps => "$(_picored_names apps)".into(),
        What::Handlers => "$(_picored_names handlers)".into(),
        What::Events => events(),
        What::Words(words) => words.replace('|', " "),
        What::Levels => settings::words(settings::key("log", "level")).join(" "),
        What::Files | What::Anything => String::new(),
    }
}

fn bash() -> String {
    let names: Vec<&str> = TABLE.rows.iter().map(|command| &*command.name).collect();
    let typed =
        |options: &[Option_]| options.iter().flat_map(|option| option.typed.clone()).collect::<Vec<_>>();
    let mut with_value: Vec<String> = Vec::new();
    let (mut values, mut options, mut places_of) = (String::new(), String::new(), String::new());
    for command in &TABLE.rows {
        let own = of(command);
        for option in own.iter().filter(|option| option.value.is_some()) {
            with_value.extend(option.typed.clone());
            let words = in_bash(option.value.expect("filtered"));
            if !words.is_empty() {
                let cases: Vec<_> =
                    option.typed.iter().map(|typed| format!("{}:{typed}", command.name)).collect();
                let _ = writeln!(values, "    {}) all=\"{words}\" ;;", cases.join(" | "));
            }
        }
        if !own.is_empty() {
            let _ =
                writeln!(options, "        {}) all=\"{} $global\" ;;", command.name, typed(&own).join(" "));
        }
        for (i, what) in
            places(command).into_iter().enumerate().filter(|(_, what)| !in_bash(*what).is_empty())
        {
            let _ = writeln!(places_of, "        {}:{}) all=\"{}\" ;;", command.name, i + 1, in_bash(what));
        }
    }
    with_value.sort();
    with_value.dedup();
    BASH.replace("@UPDATE@", UPDATE)
        .replace("@COMMANDS@", &names.join(" "))
        .replace("@GLOBAL@", &typed(&global()).join(" "))
        .replace("@WITH_VALUE@", &with_value.join(" | "))
        .replace("@VALUES@", values.trim_end())
        .replace("@OPTIONS@", options.trim_end())
        .replace("@PLACES@", places_of.trim_end())
}

const BASH: &str = r#"# shellcheck shell=bash
# bash completion for picored. Generated by: @UPDATE@

# Asks the daemon for the names of its members, apps or handlers. Gives up silently after one second.
# Names with special characters are skipped, because compgen would run commands embedded in them.
_picored_names() {
    local command=status after=state
    case $1 in
    members) command=members after=address ;;
    handlers) after=app ;;
    esac
    timeout 1 "${COMP_WORDS[0]}" "${to[@]}" "$command" --json 2>/dev/null </dev/null |
        grep -o "{\"name\":\"[[:alnum:]._@%+-]*\",\"$after\":" | cut -d '"' -f 4 | sort -u
}

_picored() {
    local cur=${COMP_WORDS[COMP_CWORD]} option='' word all='' i=1
    local global="@GLOBAL@"
    local -a to=() words=()
    while ((i < COMP_CWORD)); do
        word=${COMP_WORDS[i]}
        ((i += 1))
        case $word in
        -c | --config | --socket | @WITH_VALUE@)
            # --config=FILE comes as three words.
            [[ ${COMP_WORDS[i]} == = ]] && ((i += 1))
            option=$word
            ((i >= COMP_CWORD)) && break
            case $word in
            -c | --config | --socket) to+=("$word" "${COMP_WORDS[i]/#\~/$HOME}") ;;
            esac
            option=''
            ((i += 1))
            ;;
        -*) ;;
        *) words+=("$word") ;;
        esac
    done
    [[ $cur == = ]] && cur=''
    COMPREPLY=()

    case ${words[0]-}:$option in
    *:) ;;
    *:-c | *:--config | *:--socket)
        compopt -o filenames 2>/dev/null
        mapfile -t COMPREPLY < <(compgen -f -- "$cur")
        return
        ;;
@VALUES@
    esac
    if [[ -z $option && $cur == -* ]]; then
        case ${words[0]-} in
@OPTIONS@
        *) all=$global ;;
        esac
    elif [[ -z $option ]]; then
        case ${words[0]-}:${#words[@]} in
        :0 | help:1) all="@COMMANDS@ help" ;;
@PLACES@
        esac
    fi
    mapfile -t COMPREPLY < <(compgen -W "$all" -- "$cur")
}
complete -F _picored picored
"#;

fn in_zsh(what: What) -> String {
    match what {
        What::Members => "member:_picored_names members".into(),
        What::Apps => "application:_picored_names apps".into(),
        What::Handlers => "handler:_picored_names handlers".into(),
        What::Events => format!("event:({})", events()),
        What::Words(_) | What::Levels => format!("word:({})", in_bash(what)),
        What::Files => "file:_files".into(),
        What::Anything => "value:".into(),
    }
}

/// One argument of `_arguments`.
fn zsh_option(option: &Option_) -> String {
    let said = option.said.replace(['[', ']'], "").replace('\'', r"'\''");
    let value = option.value.map_or(String::new(), |what| format!(":{}", in_zsh(what)));
    // With a value: `--for=1h` and `--for 1h`, `-n5` and `-n 5`.
    let suffixed = |typed: &String| match (option.value, typed.starts_with("--")) {
        (None, _) => typed.clone(),
        (Some(_), true) => format!("{typed}="),
        (Some(_), false) => format!("{typed}+"),
    };
    let typed: Vec<String> = option.typed.iter().map(suffixed).collect();
    match typed.as_slice() {
        [one] => format!("'{one}[{said}]{value}'"),
        several => format!("'({})'{{{}}}'[{said}]{value}'", option.typed.join(" "), several.join(",")),
    }
}

fn zsh() -> String {
    let (mut commands, mut cases) = (String::new(), String::new());
    for command in &TABLE.rows {
        let _ = writeln!(
            commands,
            "        '{}:{}'",
            command.name,
            command.required("summary").replace('\'', r"'\''").replace(':', " -")
        );
        let mut arguments: Vec<String> = of(command).iter().map(zsh_option).collect();
        arguments.extend(
            places(command).iter().enumerate().map(|(i, what)| format!("'{}:{}'", i + 1, in_zsh(*what))),
        );
        let arguments =
            arguments.iter().map(|argument| format!(" \\\n            {argument}")).collect::<String>();
        let _ = writeln!(cases, "    {}) _arguments $global{arguments} && ret=0 ;;", command.name);
    }
    let global =
        global().iter().map(|option| format!("        {}\n", zsh_option(option))).collect::<String>();
    ZSH.replace("@UPDATE@", UPDATE)
        .replace("@GLOBAL@", global.trim_end())
        .replace("@COMMANDS@", commands.trim_end())
        .replace("@CASES@", cases.trim_end())
}

const ZSH: &str = r#"#compdef picored
# zsh completion for picored. Generated by: @UPDATE@

# Asks the daemon for names, and gives up silently after one second.
# The last argument is members, apps or handlers. The others are passed to compadd.
_picored_names() {
    local command=status after=state option
    local -a names
    case ${@[-1]} in
    members) command=members after=address ;;
    handlers) after=app ;;
    esac
    for option in -c --config --socket; do
        [[ -n $opt_args[$option] ]] && to+=($option ${(Q)~opt_args[$option]})
    done
    names=(${(fu)"$(timeout 1 $program $to $command --json 2>/dev/null </dev/null |
        grep -o "{\"name\":\"[^\"]*\",\"$after\":" | cut -d '"' -f 4)"})
    compadd "${@[1,-2]}" -a names
}

_picored_commands() {
    local -a all=(
@COMMANDS@
        'help:print help for a command'
    )
    _describe command all
}

_picored() {
    local curcontext=$curcontext state ret=1 program=${(Q)~words[1]} option
    local -a line to global typed=("${words[@]}")
    local -A opt_args
    local -i at=$CURRENT first=2
    global=(
@GLOBAL@
    )
    _arguments -C $global '1:command:_picored_commands' '*::argument:->arguments' && ret=0
    [[ $state == arguments ]] || return ret
    for option in -c --config --socket; do
        [[ -n $opt_args[$option] ]] && to+=($option ${(Q)~opt_args[$option]})
    done
    # Rebuild `words` from the command onwards: what `_arguments` leaves there depends on the position of options.
    while [[ $typed[first] == -* ]]; do
        [[ $typed[first] == (-c|--config|--socket) ]] && (( first += 1 ))
        (( first += 1 ))
    done
    words=("${(@)typed[first,-1]}")
    (( CURRENT = at - first + 1 ))
    case $words[1] in
@CASES@
    help) _arguments '1:command:_picored_commands' && ret=0 ;;
    esac
    return ret
}

_picored "$@"
"#;

#[test]
fn the_completions_are_up_to_date() {
    is_up_to_date("etc/completions/picored.bash", &bash());
    is_up_to_date("etc/completions/_picored", &zsh());
}
