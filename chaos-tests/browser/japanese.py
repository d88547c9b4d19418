"""The tasks of the console's Japanese guide. No page on the way may show English. `.ci/trials/browser` runs it.

Usage: japanese.py WARIFU OUT
"""

import contextlib
import sys
import tempfile
from pathlib import Path

from album import FLAWS
from chromium import until
from month import Month
from week import step


class Guide(Month):
    def sit(self, officer: str, *path: str) -> None:
        self.browser.open(self.consoles[officer] + "/?lang=ja")
        self.check()
        for label in path:
            self.go(label)

    def go(self, label: str) -> None:
        """Presses a link or a button, and checks the progress page too."""
        self.browser.leave(label)
        self.check()
        self.browser.settle()
        self.check()

    def check(self) -> None:
        self.album.flaws += until("the page", lambda: [self.browser.ask(FLAWS)])[0]

    def sign(self, button: str = "承認する") -> None:
        self.browser.fill(self.browser.ask("return document.querySelector('.who strong').innerText"), self.passphrase)
        self.go(button)

    def photograph(self, name: str, *texts: str) -> None:
        self.browser.expect(*texts)
        self.browser.emulate(1200, "light")
        self.album.take(self.out / f"{name}.png", 1200, "light")

    def enrol_a_doctor(self) -> None:
        application = self.apply("a", "佐藤 花子", "Hanako Sato", 1)
        self.sit("security-1", "申請", "佐藤 花子", "受理する")
        self.photograph("enrol", "登録番号 1")
        self.sign("署名する")
        for officer in ("security-2", "operator-1", "operator-2"):
            self.sit(officer, "申請", "処理中", "自分の担当分を進める")
            self.photograph(f"enrol-{officer}")
            self.sign("署名する")
            if officer == "security-2":
                self.wait_for(application + "?lang=en", "waiting for installation")
        self.sit("operator-1", "加入者", "佐藤 花子")
        self.photograph("enrolled", "有効", "医師", "資格は資格名簿で確認")

    def correct_a_list(self) -> None:
        def send(*rows: str) -> None:
            file = self.work / "doctors.csv"
            file.write_bytes("\r\n".join(rows).encode("cp932"))
            self.sit("security-1", "一括処理", "加入者の登録")
            self.browser.fill("CSV ファイル", str(file))
            self.go("内容を確認")

        send("PK\x03\x04")
        self.browser.expect("CSV UTF-8")
        start = ["holder,common_name,serial_number,kanji", "dr-1,Taro Iryo,510001,医療 太郎"]
        send(*start, "dr-2,山田 花子,510002,", "医師 3,Jiro Ito,510003,", "dr-4,Ken Abe,,", "dr-5,Yui Mori,5.1E+11,")
        self.photograph("list", "4 行に誤りがあります")
        assert "ローマ字氏名" in self.browser.save("report-ja.csv", "report-ja.csv").read_text()
        send(*start, "dr-2,Hanako Yamada,510002,山田 花子")
        self.photograph("list-corrected", "実行予定 2")
        self.sign()
        self.sit("security-2", "承認箱", "加入者の登録")
        self.sign()
        self.browser.expect("完了しました")

    def stop_a_lost_card(self) -> None:
        self.sit("operator-1", "加入者", "佐藤 花子")
        self.browser.press("カードを紛失した")
        self.go("カード ")
        self.photograph("lost-card", "カード 1 枚を一時停止")
        self.sign()
        self.go("加入者のページへ")
        self.browser.expect("見つかったので再開")

    def refuse_an_application(self) -> None:
        self.apply("b", "田中 一郎", "Ichiro Tanaka", 2)
        self.sit("security-1", "申請", "田中 一郎")
        self.browser.fill("却下の理由", "本人確認ができません")
        self.go("却下する")
        self.sign("署名する")
        self.sit("security-1", "申請", "却下", "田中 一郎")
        self.photograph("refused", "本人確認ができません")


def main(warifu: str, out: Path) -> None:
    out.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        guide = Guide(warifu, Path(work), out, stack)
        for task in [guide.enrol_a_doctor, guide.stop_a_lost_card, guide.refuse_an_application, guide.correct_a_list]:
            with step(task.__name__.replace("_", " ")):
                task()
        assert not guide.album.flaws, "\n".join(guide.album.flaws)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
