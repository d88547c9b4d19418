#!/usr/bin/env bash
# The first release stored three sites (2 of 3) with seven Ed25519 credentials, sessions, receipts and audit logs.
# Ports from 27800 on loopback must be free.
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "$0")/common.sh"

unpack d61ce2c
start 3 27806
lists 'trial-doctor.*active.*generated' 'trial-pharmacist.*active' 'h-10 .*suspended' 'h-11 .*revoked' 'h-12 .*generated' \
    'h-13 .*destroyed' 'h-20 .*imported'
signs trial-doctor q/doctor/card.json q/doctor/pin
verifies q/signed/dispensing.xml
verifies_receipts r10 r11 r13
finish 1 370
