# shellcheck shell=bash
quorate >member.log 2>&1 &
eventually quoratectl endpoint health
