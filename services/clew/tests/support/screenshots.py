"""Takes the README's screenshots from the data of the demo: `make screenshots`."""

import pathlib

import browser
from demo_data import load_demo
from harness import Clew
from watched_service import wait_judged

DOCS = pathlib.Path(__file__).parents[4] / "docs"


def main() -> None:
    server = Clew()
    try:
        load_demo(server.start())
        wait_judged(server)
        browser.runner("screenshots.mjs")("readme", server, directory=str(DOCS))
    finally:
        server.close()


if __name__ == "__main__":
    main()
