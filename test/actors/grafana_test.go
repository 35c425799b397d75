package actors

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// schedulerDashboard has the series in the queries of Dapr's Grafana dashboard for the scheduler, but for those of
// placement. Those of concurrency limits and sidecars' errors appear only when they are used: see package scheduler.
var schedulerDashboard = []string{
	"dapr_scheduler_sidecars_connected", "dapr_scheduler_trigger_latency_bucket",
	"dapr_scheduler_jobs_created_total", "dapr_scheduler_jobs_created_failed_total", "dapr_scheduler_jobs_triggered_total",
	"dapr_scheduler_jobs_failed_total", "dapr_scheduler_jobs_undelivered_total", "dapr_scheduler_jobs_deleted_total", "dapr_scheduler_jobs_bulk_deleted_total",
	"etcd_server_has_leader", "etcd_server_quota_backend_bytes", "etcd_server_leader_changes_seen_total",
	"etcd_server_proposals_failed_total", "etcd_server_proposals_pending",
	"etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes",
	"etcd_disk_wal_fsync_duration_seconds_bucket", "etcd_disk_backend_commit_duration_seconds_bucket", "etcd_disk_defrag_inflight",
	"etcd_debugging_mvcc_db_compaction_keys_total", "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_bucket",
}

// The names and labels are those in the queries of Dapr's Grafana dashboards for actors and for sidecars.
func TestTheSeriesOfDaprsActorDashboards(t *testing.T) {
	t.Parallel()
	app := &cartApp{config: `{"entities":["Cart"],"actorIdleTimeout":"1s","actorScanInterval":"100ms"}`}
	app.handle = func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, "/stubborn") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	m := rig.NewMachine(t)
	s := hostCarts(m, app, rig.Given{})
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	s.Call("POST", carts+"stubborn/method/add", "").Is(t, 200, "")
	s.Call("POST", carts+"a/timers/tick", `{"dueTime":"0s"}`).Is(t, 204, "")
	s.Call("POST", carts+"a/reminders/pay", `{"dueTime":"0s"}`).Is(t, 204, "")
	for _, series := range []string{
		`dapr_http_server_latency_bucket{app_id="shop",method="POST",path="/v1.0/actors/Cart/{id}/method",status="200",le="+Inf"} 2`,
		`dapr_http_server_response_count{app_id="shop",method="POST",path="/v1.0/actors/Cart/{id}/method",status="200"} 2`,
		`dapr_http_client_completed_count{app_id="shop",method="PUT",path="actors/Cart/{id}/method/add",status="200"} 2`,
		`dapr_http_client_roundtrip_latency_bucket{app_id="shop",method="PUT",path="actors/Cart/{id}/method/timer/tick",status="200"`,
		`dapr_http_client_roundtrip_latency_bucket{app_id="shop",method="PUT",path="actors/Cart/{id}/method/remind/pay",status="200"`,
		`dapr_runtime_actor_pending_actor_calls{actor_type="Cart",app_id="shop"} 0`,
		`dapr_runtime_actor_deactivated_total{actor_type="Cart",app_id="shop"}`,
		`dapr_runtime_actor_deactivated_failed_total{actor_type="Cart",app_id="shop"}`,
		`dapr_runtime_actor_status_report_total{app_id="shop",operation="send"}`,
		`dapr_runtime_actor_placement_outage_seconds{app_id="shop"} 0`,
		`dapr_runtime_actor_table_operation_recv_total{app_id="shop",operation="update"}`,
		`dapr_runtime_actor_table_operation_recv_total{app_id="shop",operation="unlock"}`,
	} {
		s.WaitMetric(series)
	}
	m.Service.Kill()
	s.WaitMetric(`dapr_runtime_actor_status_report_fail_total{app_id="shop",operation="recv",reason=`)
}
