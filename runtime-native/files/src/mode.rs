use crate::error::{FilesError, Result};

const ALL: u32 = 0o7777;
const STICKY: u32 = 0o1000;
const SET_IDS: u32 = 0o6000;

/// A mode of `--chmod`: octal, or symbolic as in chmod(1) with an empty umask.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ModeChange {
    Octal(u32),
    Symbolic(Vec<Clause>),
}

/// `go+w`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Clause {
    /// The bits that it may change.
    who: u32,
    operator: char,
    bits: u32,
    /// `X`: set only for directories, and files that somebody may execute. It is always removed.
    execute_if_any: bool,
    /// `g` in `u=g`: how far the bits of this class are from the lowest.
    copied_from: Option<u32>,
}

impl ModeChange {
    /// Parses a mode. Errors have BuildKit's words.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if text.starts_with(|character: char| character.is_ascii_digit()) {
            return match u32::from_str_radix(text, 8) {
                Ok(mode) if mode <= ALL => Ok(Self::Octal(mode)),
                _ => Err(FilesError::invalid(format!(
                    "invalid chmod parameter: '{text}'. it should be octal string and between 0 and 07777"
                ))),
            };
        }
        let mut clauses = Vec::new();
        for part in text.split(',') {
            parse_clauses(part, &mut clauses).ok_or_else(|| {
                FilesError::invalid(format!(
                    "invalid chmod parameter: '{text}'. it should be octal, or symbolic like 'u=rwX,go=rX'"
                ))
            })?;
        }
        Ok(Self::Symbolic(clauses))
    }

    /// The mode of directories that are created on the way to the target.
    pub(crate) fn for_new_directories(&self) -> u32 {
        match self {
            Self::Octal(mode) => mode & 0o777,
            Self::Symbolic(_) => 0o755,
        }
    }

    /// The new mode of a file.
    pub(crate) fn apply(&self, old: u32, is_directory: bool) -> u32 {
        let clauses = match self {
            Self::Octal(mode) => return *mode,
            Self::Symbolic(clauses) => clauses,
        };
        let executable = is_directory || old & 0o111 != 0;
        clauses.iter().fold(old & ALL, |mode, clause| {
            let mut bits = clause.bits;
            if clause.execute_if_any && (executable || clause.operator == '-') {
                bits |= 0o111;
            }
            if let Some(shift) = clause.copied_from {
                bits |= ((mode >> shift) & 0o7) * 0o111;
            }
            bits &= clause.who;
            match clause.operator {
                '+' => mode | bits,
                '-' => mode & !bits,
                // `=` keeps the sticky bit, unless it is given.
                _ => mode & !(clause.who & !STICKY) | bits,
            }
        })
    }
}

/// `ug+w-x`: one or more operators for the same classes.
fn parse_clauses(text: &str, clauses: &mut Vec<Clause>) -> Option<()> {
    let begin = text.find(['+', '-', '='])?;
    let (classes, mut rest) = text.split_at(begin);
    let mut who = if classes.is_empty() { ALL } else { 0 };
    for class in classes.chars() {
        who |= match class {
            'u' => 0o4700,
            'g' => 0o2070,
            'o' => 0o1007,
            'a' => ALL,
            _ => return None,
        };
    }
    while let Some(operator) = rest.chars().next() {
        let end = rest[1..].find(['+', '-', '=']).map_or(rest.len(), |end| end + 1);
        let mut clause = Clause {
            who,
            operator,
            bits: 0,
            execute_if_any: false,
            copied_from: None,
        };
        let permissions = &rest[1..end];
        for permission in permissions.chars() {
            match permission {
                'r' => clause.bits |= 0o444,
                'w' => clause.bits |= 0o222,
                'x' => clause.bits |= 0o111,
                'X' => clause.execute_if_any = true,
                's' => clause.bits |= SET_IDS,
                't' => clause.bits |= STICKY,
                'u' | 'g' | 'o' if permissions.len() == 1 => {
                    clause.copied_from = Some(match permission {
                        'u' => 6,
                        'g' => 3,
                        _ => 0,
                    });
                }
                _ => return None,
            }
        }
        clauses.push(clause);
        rest = &rest[end..];
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_change_as_by_chmod() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        std::fs::write(&file, "").unwrap();
        let changes = [
            "755",
            "0",
            "4711",
            "go-w",
            "u=rw,g=r,o=r",
            "a+X",
            "+x",
            "u=rwX,go=rX",
            "g=u",
            "go=",
            "u+s,g+s",
            "a=rx",
            "u-x+w",
            "-w",
            "+t",
            "o=g-x",
            "=r",
            "g-u",
            "a-X",
            "go+x,a-X",
        ];
        for old in [0o666, 0o124, 0o755, 0o600, 0o4755] {
            for change in changes {
                use std::os::unix::fs::PermissionsExt;
                std::fs::set_permissions(&file, std::fs::Permissions::from_mode(old)).unwrap();
                let done = std::process::Command::new("sh")
                    .args(["-c", "umask 0; chmod -- \"$1\" \"$2\"", "sh", change])
                    .arg(&file)
                    .status();
                assert!(done.unwrap().success(), "{change}");
                let expected = std::fs::metadata(&file).unwrap().permissions().mode() & ALL;
                let mode = ModeChange::parse(change).unwrap().apply(old, false);
                assert_eq!(mode, expected, "{old:o} {change}: {mode:o}, not {expected:o}");
            }
        }
        let mode = ModeChange::parse("a+X").unwrap();
        assert_eq!(mode.apply(0o600, true), 0o711);
        assert_eq!(mode.apply(0o600, false), 0o600);
    }

    #[test]
    fn invalid_modes_are_refused() {
        for bad in ["", "64a", "10000", "8", "x", "u", "z+x", "u+y", "u=g+w,", "+q"] {
            assert!(ModeChange::parse(bad).is_err(), "{bad}");
        }
        let text = ModeChange::parse("64a").unwrap_err().to_string();
        assert!(
            text.starts_with("invalid chmod parameter: '64a'. it should be octal string"),
            "{text}"
        );
    }
}
