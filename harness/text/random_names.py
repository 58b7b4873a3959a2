"""Tells random letters, such as the ``EUCySd`` of a temporary file, from words and identifiers.

A word can be pronounced: each of its runs of consonants ends one syllable and begins the next. An identifier, such as
``ErrNoSpace``, consists of such words. In case of doubt the letters count as a word, because two findings for one bug
do less harm than one finding for two.
"""

import re

SHORTEST = 6
"""The length of the names that mkstemp makes. Shorter letters are never taken for random."""
SHARE_OF_WORDS = 0.65
"""An identifier has at least this share of its letters in words."""

_ONSET = r"[bcfgps]l|[bcdfgpt]r|s[chkmnptw]|s[cpt]r|spl|sch|[cptw]h|[ct]hr|shr|tw|wr|kn|sq|[b-df-hj-np-tv-xz]"
_CODA = (
    r"[lr][bcdfgkmnpt]|n[cdgkt]|m[bp]|[cfpsx]t|ck|s[hkmp]|[cgpt]h|ght|[nrt]ch|ng?th|[lpr]th|mpt|gn|wn|wl|rl"
    r"|[lnr]st|wth|mn|n[fv]|lv|ll|ff|nn|ss|dd|[bcdfgklmnpqrstvwxz]"
)
_ABBREVIATION = (
    r"db|f[ds]|tx|txn|tmp|ctx|cfg|msg|cmd|sql|sst|g?rpc|tcp|tls|ssl|dns|http|crc|lsm|lsn|mvcc|src|dst|ptr|hdr|ttr|ddr"
    r"|ckpt|blk|pkg|cnt|mgr|std|str|ctl|ttl|dx|cp|rr|kv|js|gz|gc|stmt|cv|ch|xp|ntf|ntln|ps"
)
_FIRST_RUN = re.compile(rf"({_ABBREVIATION})?({_ONSET})?")
_INNER_RUN = re.compile(rf"(({_CODA})s?)?({_ABBREVIATION})?({_ONSET})?")
_LAST_RUN = re.compile(rf"(({_CODA})s?)?({_ABBREVIATION})?s?")
_VOWELS = re.compile(r"[aeiouy]{1,3}")
_SHORT_WORDS = re.compile(rf"a[st]|by|[dgnt]o|i[dfnos]|o[fknrps]|up|{_ABBREVIATION}")
_HUMP = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_HASH = re.compile(r"[a-f]{7,}|[A-F]{7,}")


def is_random(letters: str, *, is_suffix: bool) -> bool:
    """``is_suffix``: the letters follow a dot, a dash or an underscore, where file names have their random part."""
    if len(letters) < SHORTEST or not letters.isascii():
        return False
    if _HASH.fullmatch(letters):
        return True
    if letters.isupper():  # constants, such as ENOSPC, are hard to pronounce too
        return False
    humps = _HUMP.findall(letters)
    if len(humps) == 1:
        return _oddities(letters.lower()) >= (1 if is_suffix else 3)
    if is_name(letters):
        return False
    if is_suffix and len(letters) == SHORTEST:
        return True
    letters_in_words = sum(len(hump) for hump in humps if _is_word(hump) and not hump.isupper())
    return letters_in_words < SHARE_OF_WORDS * len(letters)


def is_name(letters: str) -> bool:
    """Whether the letters are a word, or words and acronyms in camel case."""
    humps = _HUMP.findall(letters)
    acronyms = [hump for hump in humps if hump.isupper() and 2 <= len(hump) <= 5]
    words = [hump for hump in humps if _is_word(hump)]
    return bool(words) and all(hump in words or hump in acronyms for hump in humps)


def _is_word(letters: str) -> bool:
    word = letters.lower()
    return bool(_SHORT_WORDS.fullmatch(word)) or (len(word) >= 3 and not _oddities(word))


def _oddities(word: str) -> int:
    """How hard the word is to pronounce: a point for each impossible run of consonants, and more for a long one."""
    first, *others = _VOWELS.split(word)
    if not others:
        return len(word) // 2
    *inner, last = others
    runs = [(_FIRST_RUN, first), *((_INNER_RUN, run) for run in inner), (_LAST_RUN, last)]
    return sum(max(1, len(run) // 2) for pattern, run in runs if not pattern.fullmatch(run))
