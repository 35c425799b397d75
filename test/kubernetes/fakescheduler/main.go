// Command fakescheduler takes the place of Dapr's scheduler in the test of "dapr migrate". It takes jobs from sidecars over
// Dapr's protocol, and keeps them in an embedded etcd as Dapr does. It fires none, so every job must reach its app
// through the migration.
package main

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

const (
	namespace = "dapr-control-plane"
	host      = "dapr-scheduler-server-0.dapr-scheduler-server." + namespace + ".svc.cluster.local:50006"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	options := service.Options{Name: "scheduler", Args: os.Args[1:], Env: os.LookupEnv, Stdout: os.Stdout, Stderr: os.Stderr}
	err := service.Run(ctx, options, func(fs *pflag.FlagSet) service.Body {
		address := fs.String("listen-address", "", "address for sidecars")
		return func(ctx context.Context, p *service.Process) error { return run(ctx, p, *address) }
	})
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, p *service.Process, address string) error {
	config := embed.NewConfig()
	config.Dir, config.LogLevel = "/data/etcd", "error"
	etcd, err := embed.StartEtcd(config)
	if err != nil {
		return err
	}
	defer etcd.Close()
	<-etcd.Server.ReadyNotify()
	id := security.ID{TrustDomain: "cluster.local", Namespace: namespace, AppID: security.Scheduler}
	identity, err := p.Identity(id, "dapr-sentry."+namespace+".svc.cluster.local:443", "/var/run/secrets/dapr.io/tls/ca.crt", true)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(address, "50006"))
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.Creds(identity.ServerCredentials()))
	schedulerv1.RegisterSchedulerServer(server, scheduler{etcd: v3client.New(etcd.Server)})
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, server.Stop)()
	group.Go(func() error { return p.RunIdentity(ctx, identity) })
	group.Go(func() error { return server.Serve(listener) })
	p.Ready()
	return group.Wait()
}

type scheduler struct {
	schedulerv1.UnimplementedSchedulerServer
	etcd *clientv3.Client
}

// one is a scheduler with one job, for the encoder of Dapr's format.
type one struct {
	schedulerapi.Admin
	record schedulerapi.Record
}

func (o one) List(context.Context, schedulerapi.ListRequest) (schedulerapi.Page, error) {
	return schedulerapi.Page{Records: []schedulerapi.Record{o.record}}, nil
}

func (s scheduler) ScheduleJob(ctx context.Context, req *schedulerv1.ScheduleJobRequest) (*schedulerv1.ScheduleJobResponse, error) {
	record := schedulerapi.Record{Key: schedulerapi.KeyOf(req.GetName(), req.GetMetadata()), Job: req.GetJob(), Begin: time.Now()}
	var export bytes.Buffer
	if _, err := schedules.Of(one{record: record}).ExportForDapr(ctx, &export); err != nil {
		return nil, err
	}
	var file struct{ Jobs map[string][]byte }
	if err := gob.NewDecoder(&export).Decode(&file); err != nil {
		return nil, err
	}
	for key, value := range file.Jobs {
		if _, err := s.etcd.Put(ctx, key, string(value)); err != nil {
			return nil, err
		}
	}
	return &schedulerv1.ScheduleJobResponse{}, nil
}

// DeleteJob is called only for the reminders of workflows, which ScheduleJob does not keep.
func (scheduler) DeleteJob(context.Context, *schedulerv1.DeleteJobRequest) (*schedulerv1.DeleteJobResponse, error) {
	return &schedulerv1.DeleteJobResponse{}, nil
}

func (scheduler) WatchHosts(_ *schedulerv1.WatchHostsRequest, stream schedulerv1.Scheduler_WatchHostsServer) error {
	err := stream.Send(&schedulerv1.WatchHostsResponse{Hosts: []*schedulerv1.Host{{Address: host}}})
	<-stream.Context().Done()
	return err
}

func (scheduler) WatchJobs(stream schedulerv1.Scheduler_WatchJobsServer) error {
	for {
		if _, err := stream.Recv(); err != nil {
			return err
		}
	}
}
