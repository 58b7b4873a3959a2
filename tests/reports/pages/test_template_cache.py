"""The cache of compiled templates never changes a page."""

import jinja2

from reports.pages.template_cache import TemplateCache


def render(directory, source="{{ text }}", autoescape=True):
    cache = TemplateCache(directory, settings=str(autoescape))
    loader = jinja2.DictLoader({"page": source})
    environment = jinja2.Environment(loader=loader, autoescape=autoescape, bytecode_cache=cache)
    return environment.get_template("page").render(text="<")


def test_template_is_compiled_once(tmp_path, monkeypatch):
    render(tmp_path / "cache")
    monkeypatch.delattr(jinja2.Environment, "compile")
    assert render(tmp_path / "cache") == "&lt;"


def test_changed_settings_or_source_are_compiled_again(tmp_path):
    assert render(tmp_path, autoescape=False) == "<"
    assert render(tmp_path) == "&lt;"
    assert render(tmp_path, "{{ text }}!") == "&lt;!"


def test_truncated_entry_is_ignored(tmp_path):
    render(tmp_path)
    (entry,) = tmp_path.iterdir()
    content = entry.read_bytes()
    for length in range(0, len(content), 40):
        entry.write_bytes(content[:length])
        assert render(tmp_path) == "&lt;"


def test_unwritable_cache_is_ignored(tmp_path):
    (tmp_path / "file").touch()
    assert render(tmp_path / "file" / "cache") == "&lt;"
