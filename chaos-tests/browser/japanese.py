"""The tasks of the console's Japanese guide. No page on the way may show English. `.ci/trials/browser` runs it.

Usage: japanese.py WARIFU OUT
"""

import contextlib
import csv
import itertools
import json
import sys
import tempfile
from pathlib import Path

from album import FLAWS
from chromium import until
from week import KEY_SECONDS, Week, step

DOCTOR = "physician-1001"
SITTING = "選んだ行をまとめて承認"
# A person's page down to her cards.
PICTURE_HEIGHT_MAX = 2000
SURNAMES = {"山田": "Yamada", "伊藤": "Ito", "中村": "Nakamura", "小林": "Kobayashi", "加藤": "Kato"}
GIVEN_NAMES = {"太郎": "Taro", "陽子": "Yoko", "健": "Ken", "美咲": "Misaki"}


class Guide(Week):
    passphrases = 0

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
        self.passphrases += 1
        self.browser.fill(self.browser.ask("return document.querySelector('.who strong').innerText"), self.passphrase)
        self.go(button)

    def photograph(self, name: str, *texts: str) -> None:
        self.browser.expect(*texts)
        self.browser.emulate(1200, "light")
        self.album.take(self.out / f"{name}.png", 1200, "light", PICTURE_HEIGHT_MAX)

    def illustrate(self, name: str, *texts: str) -> None:
        """Takes one of the guide's pictures, in both languages."""
        self.photograph(f"{name}.ja", *texts)
        self.go("English")
        self.photograph(name)

    def await_row(self, officer: str, text: str, *, is_listed: bool = True, among: str = ".work") -> None:
        def has_come() -> bool:
            self.sit(officer)
            rows = self.browser.ask(f"return [...document.querySelectorAll('{among}')].map(it => it.innerText).join()")
            return (text in " ".join(rows.split())) == is_listed and "+)" not in self.browser.text()

        until(f"the row {text}", has_come, seconds=KEY_SECONDS, pause=3)

    def approve(self, row: str, *officers: str) -> None:
        """Each officer's sitting begins when she can choose the row."""
        for officer in officers:
            self.await_row(officer, row, among="tr:has([type=checkbox])")
            self.tick(row)
            self.go(SITTING)
            self.sign("署名する")
            self.browser.expect("件に署名しました。")

    def find(self, officer: str, words: str, name: str) -> None:
        self.sit(officer)
        self.browser.fill("加入者、申請", words)
        self.go("検索")
        self.go(name)

    def review(self) -> None:
        self.go("内容を確認")
        self.sign()

    def enrol_a_doctor(self) -> None:
        self.play("apply", 1001, "佐藤 花子", "Hanako Sato")
        self.sit("operator-1")
        self.browser.expect("あなたの作業 (1)", "Hanako Sato", "受付番号")
        self.approve("申請の受理", "operator-1")
        self.approve("鍵の承認", "operator-2")
        self.approve("証明書とカードの承認", "operator-1")
        self.approve("カードの承認", "operator-2")
        self.await_row("operator-1", DOCTOR, is_listed=False)
        self.find("operator-1", "佐藤", "佐藤 花子")
        self.photograph("enrolled", "有効", "医師", "資格は資格名簿で確認")

    def renew_a_card(self) -> None:
        self.play("renew-card", 1001)
        self.approve("カードの更新", "operator-1", "operator-2")
        self.await_row("operator-1", DOCTOR, is_listed=False)

    def change_a_surname(self) -> None:
        self.play("apply", 1001, "鈴木 花子", "Hanako Suzuki")
        self.sit("operator-1", "申請の確認")
        self.browser.fill("確認した内容", "戸籍抄本で確認")
        self.go("受理する")
        self.sign("署名する")
        self.approve("新しい氏名の承認", "operator-2")
        self.approve("鍵の承認", "operator-1", "operator-2")
        self.await_next_certificate()
        self.approve("証明書の承認", "operator-1")
        self.await_row("operator-1", DOCTOR, is_listed=False)

    def change_a_key(self) -> None:
        self.find("operator-1", "佐藤", "鈴木 花子")
        self.browser.press("次の鍵で更新する")
        self.review()
        self.approve(DOCTOR, "operator-2")
        self.await_row("operator-1", "次の鍵のバックアップ")
        self.play("back-up")
        self.await_row("operator-1", "届いた証明書の登録")
        self.go("届いた証明書の登録")
        self.review()
        self.await_row("operator-1", DOCTOR, is_listed=False)

    def replace_a_lost_card(self) -> None:
        self.find("operator-1", "1001", "鈴木 花子")
        self.go("紛失として停止")
        self.photograph("lost-card", "カード 1 枚を一時停止")
        self.sign()
        self.await_row("operator-1", f"{DOCTOR} 新しいカードでの申請")
        self.play("new-card", 1001)
        self.approve("申請の受理", "operator-1")
        self.approve("カードの承認", "operator-2", "security-1", "security-2")
        self.await_row("operator-1", "カードの予告期間中")

    def retire_a_doctor(self) -> None:
        self.find("operator-1", "試験", "試験 花子")
        self.browser.press("利用を終了する")
        self.review()
        self.approve("永久停止", "operator-2")
        self.await_row("operator-1", "証明書の失効")
        file = self.browser.save("認証局に渡す一覧を保存", "revocations.csv")
        (serial,) = (row["certificate_serial"] for row in csv.DictReader(file.read_text().splitlines()))
        self.show_the_list(serial)
        self.play("revoke", serial)
        self.await_row("security-1", "証明書の失効", is_listed=False)
        self.go("鍵の廃棄")
        self.browser.expect("利用終了は完了しました")
        self.review()
        self.approve("鍵の廃棄", "security-2")
        self.await_row("operator-1", "試験 花子", is_listed=False)

    def show_the_list(self, serial: str) -> None:
        """Photographs a day with several kinds of rows, and compares the command's."""
        effort = self.browser.clicks, self.passphrases
        self.play("apply", 1002, "田中 一郎", "Ichiro Tanaka")
        self.sit("security-1")
        self.illustrate("work-list", serial, "あなたの作業 (3)")
        printed = json.loads(self.run("work", "--json", "--genesis", self.cluster / "genesis.toml", *self.connection))
        assert printed["complete"], printed
        assert len(printed["rows"]) == self.browser.ask("return document.querySelectorAll('tbody tr').length"), printed
        self.sit("security-1", SITTING)
        self.illustrate("sitting", "Ichiro Tanaka")
        self.find("operator-1", "佐藤", "鈴木 花子")
        self.illustrate("person", "Hanako Sato")
        self.refuse_an_application()
        # None of this is part of the retirement.
        self.browser.clicks, self.passphrases = effort

    def accept_twenty(self) -> None:
        """It comes last, because the sites then begin to generate twenty keys."""
        for number, (given, surname) in enumerate(itertools.product(GIVEN_NAMES, SURNAMES), 2001):
            self.play("apply", number, f"{surname} {given}", f"{GIVEN_NAMES[given]} {SURNAMES[surname]}")
        for row, officer in [("申請の受理", "operator-1"), ("鍵の承認", "operator-2")]:
            self.approve(row, officer)
            self.photograph(f"twenty-{officer}", "20 件に署名しました。")

    def correct_a_list(self) -> None:
        def send(*rows: str) -> None:
            file = self.work / "doctors.csv"
            file.write_bytes("\r\n".join(rows).encode("cp932"))
            self.sit("security-1", "一括処理", "加入者の登録")
            self.browser.fill("表（CSV か Excel のブック）", str(file))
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
        self.sit("security-2", "加入者の登録")
        self.sign()
        self.browser.expect("完了しました")

    def refuse_an_application(self) -> None:
        self.sit("security-1", "申請の受理")
        self.browser.fill("却下の理由", "本人確認ができません")
        self.go("却下する")
        self.sign("署名する")
        self.sit("security-1", "処理済み", "申請", "田中 一郎")
        self.photograph("refused", "本人確認ができません")


def main(warifu: str, out: Path) -> None:
    out.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as stack:
        guide = Guide(warifu, Path(work), out, stack)
        tasks = [guide.enrol_a_doctor, guide.renew_a_card, guide.change_a_surname, guide.change_a_key]
        tasks += [guide.replace_a_lost_card, guide.retire_a_doctor, guide.correct_a_list, guide.accept_twenty]
        for task in tasks:
            guide.browser.clicks = guide.passphrases = 0
            with step(task.__name__.replace("_", " ")):
                task()
            print(f"  {guide.browser.clicks} clicks, {guide.passphrases} passphrase(s)", flush=True)
        assert not guide.album.flaws, "\n".join(guide.album.flaws)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
