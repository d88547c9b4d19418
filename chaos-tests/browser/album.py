"""Screenshots of pages in four forms, and contact sheets of them."""

from collections.abc import Callable
from pathlib import Path

from chromium import Chromium, until

# Width in pixels, language and colour scheme.
FORMS = [(1200, "en", "light"), (400, "ja", "light"), (1200, "ja", "dark"), (400, "en", "dark")]
HEIGHT_MAX = 1300
PAGES_PER_SHEET = 3
SHEET_SCALE = 0.6

FLAWS = r"""const flaws = [...document.querySelectorAll('input:not([type=hidden]), select')]
    .filter(field => !field.labels.length).map(field => `the field ${field.name} has no label`);
if (document.documentElement.scrollWidth > innerWidth) flaws.push('it scrolls sideways');
if (getComputedStyle(document.body).margin !== '0px') flaws.push('it has no style');
if (document.documentElement.lang === 'ja') {
    // The names in certificates are not ours to translate.
    let text = document.body.innerText.replace(/\b(OU?|CN)=[^,\n]*/g, '');
    for (const it of document.querySelectorAll('code, article[lang=en]')) text = text.replace(it.innerText, '');
    flaws.push(...(text.match(/\b[A-Za-z]+( [a-z]+\b){2,}/g) ?? []).map(words => `it shows English: ${words}`));
}
return flaws"""


class Album:
    """The screenshots of one run, and the flaws that a program can see in their pages."""

    def __init__(self, browser: Chromium, directory: Path) -> None:
        self.browser, self.directory = browser, directory
        self.names: list[str] = []
        self.flaws: list[str] = []

    def add(self, name: str) -> None:
        """Photographs the current page, and returns to it."""
        url = self.browser.url().split("#")[0]
        joined = url + ("&" if "?" in url else "?")
        self.add_from(name, lambda language: f"{joined}lang={language}")
        self.browser.open(url)

    def add_from(self, name: str, url_in: Callable[[str], str]) -> None:
        self.names.append(name)
        for number, (width, language, scheme) in enumerate(FORMS):
            self.browser.emulate(width, scheme)
            self.browser.open(url_in(language))
            self.take(self.directory / f"{name}-{number}.png", width, scheme)
        self.browser.emulate(1200, "light")

    def take(self, path: Path, width: int, scheme: str, height_max: int = HEIGHT_MAX) -> None:
        def attempt() -> bool:
            self.flaws += [f"{path.name}: {flaw}" for flaw in self.browser.ask(FLAWS)]
            height = self.browser.ask("return document.documentElement.scrollHeight")
            self.browser.emulate(width, scheme, min(height, height_max))
            self.browser.photograph(path)
            return True

        # A progress page reloads itself meanwhile.
        until(path.name, attempt)

    def add_views(self, views: Path, style: Path) -> None:
        """Photographs the pages that the console's tests have rendered from data."""
        for file in views.glob("*.html"):
            file.write_text(file.read_text().replace('"/style.css"', f'"{style.as_uri()}"'))
        for file in sorted(views.glob("*.en.html")):
            name = file.name.split(".")[0]
            self.add_from(f"view-{name}", f"{views.as_uri()}/{name}.{{}}.html".format)

    def write_sheets(self) -> int:
        """Writes contact sheets with one row for each page, and returns their number."""
        starts = range(0, len(self.names), PAGES_PER_SHEET)
        width = int(sum(form[0] + 20 for form in FORMS) * SHEET_SCALE)
        for number, start in enumerate(starts, 1):
            rows = ""
            for name in self.names[start : start + PAGES_PER_SHEET]:
                images = (f'<img src="{name}-{n}.png" width={form[0] * SHEET_SCALE}>' for n, form in enumerate(FORMS))
                rows += f'<b>{name}</b><div style="display:flex;gap:8px;align-items:start">{"".join(images)}</div>'
            sheet = self.directory / "sheet.html"
            sheet.write_text(f'<!doctype html><body style="margin:0;background:#999">{rows}')
            self.browser.emulate(width, "light", 100)
            self.browser.open(sheet.as_uri())
            self.browser.emulate(width, "light", self.browser.ask("return document.documentElement.scrollHeight"))
            self.browser.photograph(self.directory / f"sheet-{number:02}.png")
        return len(starts)
