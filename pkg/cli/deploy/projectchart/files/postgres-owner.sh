# shellcheck shell=sh
# The image's first, temporary server does not listen on TCP.
pg_isready --host 127.0.0.1 --username postgres || exit
exec psql --username postgres --dbname postgres --no-psqlrc --quiet --set ON_ERROR_STOP=1 \
  --set superuser="$POSTGRES_PASSWORD" --set owner="$POSTGRES_OWNER_PASSWORD" <<'SQL'
BEGIN;
SET LOCAL search_path = pg_catalog;
-- An error must not write a password into the server's log.
SET LOCAL log_min_error_statement = panic;
SELECT 'CREATE ROLE dapr' WHERE to_regrole('dapr') IS NULL \gexec
ALTER ROLE dapr LOGIN PASSWORD :'owner';
ALTER ROLE postgres PASSWORD :'superuser';
GRANT CREATE ON DATABASE postgres TO dapr;
GRANT ALL ON SCHEMA public TO dapr;
-- Only a superuser can add the extension for vector stores.
SELECT 'CREATE EXTENSION IF NOT EXISTS vector SCHEMA public' FROM pg_available_extensions WHERE name = 'vector' \gexec
-- The sidecars of earlier releases were the superuser. Indexes and sequences follow their tables.
SELECT format('GRANT ALL ON SCHEMA %I TO dapr', nspname), format('ALTER TABLE %I.%I OWNER TO dapr', nspname, relname)
FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
WHERE relkind IN ('r', 'p') AND relowner = 'postgres'::regrole AND nspname !~ '^pg_' AND nspname <> 'information_schema' \gexec
SELECT format('ALTER FUNCTION %s OWNER TO dapr', pg_proc.oid::regprocedure)
FROM pg_proc JOIN pg_trigger ON tgfoid = pg_proc.oid JOIN pg_namespace ON pg_namespace.oid = pronamespace
WHERE proowner = 'postgres'::regrole AND nspname !~ '^pg_' \gexec
COMMIT;
SQL
