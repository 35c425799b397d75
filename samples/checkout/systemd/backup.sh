#!/bin/sh
# Keeps one backup for each day of the week. The shop is first, so that the orders that it has finished have had time to
# get their receipts.
set -eu
for app in shop payment; do
	dapr state export --app-id $app --run-file systemd --live --output-file "/var/backups/checkout/$app-$(date +%u).state"
done
