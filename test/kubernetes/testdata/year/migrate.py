"""Brings the tables of billing up to date, and counts its own runs."""

import ledger

ledger.run("CREATE TABLE IF NOT EXISTS sales (id text PRIMARY KEY)")
ledger.run("CREATE TABLE IF NOT EXISTS migrations (at timestamptz DEFAULT now())")
# next step
ledger.run("INSERT INTO migrations DEFAULT VALUES")
