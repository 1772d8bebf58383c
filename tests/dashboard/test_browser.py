"""Chromium shows a lab's region die and recover, on a wall and on a phone, light and dark. Its pictures go to `build/page/`."""

import re
import shutil
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect, sync_playwright

from failover.cli import exit_codes as exits
from failover.dashboard.pages import STATIC
from failover.lab.faults import switch
from tests.dashboard.fleets import page_of, two_faults
from tests.dashboard.scenes import STORIES, pages_of
from tests.servers.browser import axe_script, find_chromium
from tests.support.shop import Shop

PICTURES = Path(__file__).parents[2] / "build" / "page"
WALL, PHONE = {"width": 1400, "height": 900}, {"width": 390, "height": 844}
BROKEN_WORDS = """() => [...document.querySelectorAll("h1, h2, h3, th, th *, .verdict")]
  .flatMap((one) => [...one.childNodes]).filter((node) => node.nodeType === Node.TEXT_NODE)
  .flatMap((node) => [...node.data.matchAll(/\\w+/g)].filter((word) => {
    const range = new Range();
    range.setStart(node, word.index);
    range.setEnd(node, word.index + word[0].length);
    return range.getClientRects().length > 1;
  }).map(String))"""
SQUEEZED_TEXTS = """() => [...document.querySelectorAll("p, li > *, td, dd")].filter((one) => {
  const box = one.getBoundingClientRect();
  return one.innerText?.length > 30 && box.width > 0 && box.width < 90;
}).map((one) => one.innerText)"""
BROKEN_OPTIONS = """() => [...document.querySelectorAll("code span")]
  .filter((one) => one.innerText.startsWith("--") && one.innerText.length < 28 && one.offsetHeight > 30)
  .map((one) => one.innerText)"""
expect.set_options(timeout=90_000)


@pytest.fixture
def browser(chromium_tier: None, axe_tier: None) -> Iterator[Browser]:
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=find_chromium(), args=["--disable-gpu"])


def check_every_look(page: Page, name: str) -> None:
    """No finding of axe-core, nothing wider than the screen, and no heading broken inside a word."""
    page.evaluate(axe_script().read_text() + ";0")
    for size, scheme in ((PHONE, "dark"), (PHONE, "light"), (WALL, "dark"), (WALL, "light")):
        page.set_viewport_size(size)
        page.emulate_media(color_scheme=scheme)
        page.screenshot(
            path=PICTURES / f"{name}-{size['width']}-{scheme}.png", full_page=size is PHONE, caret="initial"
        )
        findings = page.evaluate("async () => (await axe.run({preload: false})).violations")
        assert [(one["id"], one["nodes"][0]["html"]) for one in findings] == [], (name, size, scheme)
        assert page.evaluate("document.documentElement.scrollWidth") <= size["width"], (name, size)
        assert page.evaluate(BROKEN_WORDS) == [], (name, size)


def assert_stale(page: Page) -> None:
    expect(page.locator("#banner")).to_contain_text("STALE")
    expect(page.locator("#banner")).to_be_visible()
    assert page.evaluate("getComputedStyle(document.querySelector('main')).filter") == "grayscale(1)"
    assert {one for one in page.locator("code").all_inner_texts() if one.startswith("failover")} == {
        "failover status"
    }


@pytest.mark.parametrize("large", [False, True])
def test_two_faults_are_legible(browser: Browser, tmp_path: Path, large: bool) -> None:
    """`two-faults-1400-light.png` is the manual's picture. Without its script, the page does not turn stale."""
    shutil.copytree(STATIC, tmp_path / "static", ignore=shutil.ignore_patterns("live.js"))
    with ThreadPoolExecutor() as pool:  # Playwright runs an event loop in this thread
        fleet = pool.submit(two_faults, large=large).result()
    (file := tmp_path / "index.html").write_text(page_of(*fleet))
    page = browser.new_page()
    page.goto(file.as_uri())
    check_every_look(page, "large" if large else "two-faults")


@pytest.mark.parametrize("name", [*STORIES, "crowded"])
def test_no_text_breaks_the_layout(browser: Browser, tmp_path: Path, name: str) -> None:
    """The live page and the reports in each kind of incident, and with 50 applications in 8 regions under long names."""
    shutil.copytree(STATIC, tmp_path / "static", ignore=shutil.ignore_patterns("live.js"))
    with ThreadPoolExecutor() as pool:
        documents = pool.submit(pages_of, name).result()
    page = browser.new_page()
    for kind, html in documents.items():
        (file := tmp_path / f"{kind}.html").write_text(html)
        page.goto(file.as_uri())
        for width in (400, 1400):
            page.set_viewport_size({"width": width, "height": 900})
            page.screenshot(path=PICTURES / f"{name}-{kind}-{width}.png", full_page=True, caret="initial")
            assert page.evaluate("document.documentElement.scrollWidth") <= width, (kind, width)
            assert page.evaluate(SQUEEZED_TEXTS) == [], (kind, width)
            assert page.evaluate(BROKEN_OPTIONS) == [], (kind, width)
        assert "`" not in page.inner_text("body"), kind


def test_a_region_dies_and_recovers(browser: Browser, tmp_path: Path) -> None:
    applications = [["shop", 3, 10], ["ledger", 1, 10, "approve"]]
    shop = Shop(tmp_path / "lab", preset="five-clusters", applications=applications, dashboard=True)
    try:
        url, errors, asked = shop.lab.start_dashboard(), list[str](), list[str]()
        page = browser.new_context(
            viewport=WALL, permissions=["clipboard-read", "clipboard-write"]
        ).new_page()
        page.on("console", lambda message: errors.append(message.text))
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("request", lambda request: asked.append(request.url))
        page.goto(url)
        expect(page.locator("#banner")).to_contain_text("no controller has run")
        shop.open()
        expect(page.locator("h1")).to_contain_text("All 5 clusters are healthy")
        expect(page.locator("#outlook")).to_contain_text("north: needs a person")
        check_every_look(page, "calm")

        page.locator("#bar a").focus()
        page.evaluate("getSelection().selectAllChildren(document.querySelector('#fleet h2'))")
        switch(shop.lab, "region", "north", on=True)
        approve = page.locator(".command", has_text="failover approve")
        expect(approve).to_be_visible()
        expect(page.locator("#runs")).to_contain_text("evacuation of region/north: done")
        expect(page.locator("h1")).to_contain_text("Clients of ledger fail")
        expect(page.locator(".causes h3").first).to_contain_text("north is DOWN")
        assert page.evaluate("[document.activeElement.textContent, String(getSelection())]") == [
            "lab",
            "Fleet",
        ]
        page.evaluate("getSelection().empty(); document.activeElement.blur()")
        check_every_look(page, "incident")
        for box in (page.locator(one).bounding_box() for one in ("#decision", "#map", "#traffic")):
            assert box["y"] + box["height"] <= WALL["height"]
        page.set_viewport_size(PHONE)
        assert approve.bounding_box()["y"] < page.locator("#map").bounding_box()["y"] < PHONE["height"]
        approve.locator("button").click()
        command = page.evaluate("navigator.clipboard.readText()")
        assert (errors, {one.startswith(url) for one in asked}) == ([], {True})

        shop.lab.send_signal("dashboard", signal.SIGSTOP)
        assert_stale(page)
        shop.lab.send_signal("dashboard", signal.SIGCONT)
        expect(approve).to_be_visible()
        shop.lab.kill("controller")
        page.reload()
        expect(page.locator("#banner")).to_contain_text("dead")
        assert_stale(page)
        check_every_look(page, "stale")

        shop.lab.start_controller()
        expect(approve).to_be_visible()
        shop.until(  # the new controller confirms the outage again before it accepts an approval
            lambda seen: all(
                one["confirmed"] if one["region"] == "north" else "UNKNOWN" not in one["verdict"]
                for one in seen["clusters"]
            )
        )
        assert shop.failover(*command.split()[1:], "--yes").returncode == exits.DONE
        expect(page.locator("h1")).not_to_contain_text("Clients of ledger fail")
        switch(shop.lab, "region", "north", on=False)
        expect(page.locator(".command", has_text="failover failback region/north")).to_be_visible()
        shop.verdict("north-a1", "HEALTHY")
        shop.verdict("north-b1", "HEALTHY")

        run = command.split()[-1]
        page.locator(f"#recent-{run} a").click()
        expect(page.locator("#plan")).to_contain_text("ledger.lab.test.")
        check_every_look(page, "run")
        report = tmp_path / "report.html"
        report.write_text(shop.failover("report", run, "-o", "html").stdout)
        errors.clear()
        page.goto(report.as_uri())
        expect(page.locator("#timeline")).to_contain_text(" approves ")
        assert (errors, page.evaluate("getComputedStyle(document.querySelector('.grid')).display")) == (
            [],
            "grid",
        )
        report.write_text(shop.failover("report", "-o", "html").stdout)
        page.goto(report.as_uri())
        expect(page.locator("#timeline")).to_contain_text(" approves ")
        check_every_look(page, "incident")
        page.goto(f"{url}runbooks/region-lost.md")
        check_every_look(page, "runbook")
    finally:
        shop.lab.stop()


def test_a_database_loses_its_writer(browser: Browser, tmp_path: Path) -> None:
    shop = Shop(tmp_path / "lab", database=True, dashboard=True)
    try:
        page = browser.new_context(viewport=WALL).new_page()
        page.goto(shop.lab.start_dashboard())
        shop.open()
        north, south = (page.locator(f"#database-orders-{name}-1") for name in ("north", "south"))
        expect(north).to_contain_text("writer")
        expect(south).to_contain_text(re.compile(r"standby.*\d\d:\d\d:\d\d", re.S))
        switch(shop.lab, "region", "north", on=True)
        expect(
            page.locator(".command", has_text="failover database promote orders --to south-1")
        ).to_be_visible()
        expect(page.locator("main")).to_contain_text("UTC may be lost")
        check_every_look(page, "database")
    finally:
        shop.lab.stop()
