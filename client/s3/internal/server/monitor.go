package server

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofiber/fiber/v3"
	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
	"shoal-s3/internal/store"
)

// Monitor holds the gateway's health and metrics. The zero value describes a gateway that is still starting.
type Monitor struct {
	answered atomic.Pointer[time.Time] // when the metaserver last answered Probe
	draining atomic.Bool
	inFlight atomic.Int64

	mutex  sync.Mutex
	totals map[string][len(counters)]float64 // the values of the counters, by Prometheus label set
}

var counters = [...]struct{ name, help string }{
	{"shoal_s3_requests_total", "Requests that were answered."},
	{"shoal_s3_request_seconds_total", "Time until the answers began."},
	{"shoal_s3_object_bytes_total", "Lengths of the objects, parts and ranges that were put or requested."},
}

var sweepCounters = []struct {
	name, help string
	value      *atomic.Int64
}{
	{"shoal_s3_expired_objects_total", "Objects that lifecycle rules have removed.", &store.Swept.Objects},
	{"shoal_s3_expired_bytes_total", "Lengths of those objects.", &store.Swept.Bytes},
	{"shoal_s3_expired_uploads_total", "Multipart uploads that the gateway has aborted by itself.", &store.Swept.Uploads},
	{"shoal_s3_sweep_failures_total", "Sweeps of a bucket that have left something undone.", &store.Swept.Failures},
}

// outcomes is versitygw's metrics hook. It saves each request's action and byte count in the request's context, for
// Monitor.
type outcomes struct{}

type outcome struct {
	action string
	bytes  int64
}

func (outcomes) Close() {}

func (outcomes) Send(c fiber.Ctx, err error, action string, count int64, _ int) {
	action = strings.TrimPrefix(action, "s3_")
	if err != nil || action != "GetObject" && action != "PutObject" && action != "UploadPart" {
		count = 0
	}
	c.Locals(outcomes{}, outcome{action, count})
}

func (m *Monitor) begin(c fiber.Ctx) (end func()) {
	began := time.Now()
	m.inFlight.Add(1)
	return func() {
		m.inFlight.Add(-1)
		if m.draining.Load() { // so that the client's next request goes to another gateway
			c.Response().SetConnectionClose()
		}
		result, _ := c.Locals(outcomes{}).(outcome)
		labels := fmt.Sprintf(`action=%q,status="%d"`, cmp.Or(result.action, "Other"), c.Response().StatusCode())
		m.mutex.Lock()
		defer m.mutex.Unlock()
		if m.totals == nil {
			m.totals = map[string][len(counters)]float64{}
		}
		old := m.totals[labels]
		m.totals[labels] = [...]float64{old[0] + 1, old[1] + time.Since(began).Seconds(), old[2] + float64(result.bytes)}
	}
}

func (m *Monitor) metrics(w http.ResponseWriter, _ *http.Request) {
	m.mutex.Lock()
	totals := maps.Clone(m.totals)
	m.mutex.Unlock()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	for i, counter := range counters {
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s counter\n", counter.name, counter.help)
		for _, labels := range slices.Sorted(maps.Keys(totals)) {
			fmt.Fprintf(w, "%s{%s} %v\n", counter.name, labels, totals[labels][i])
		}
	}
	for _, counter := range sweepCounters {
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s counter\n%[1]s %[3]d\n", counter.name, counter.help, counter.value.Load())
	}
	fmt.Fprintf(w, "# HELP %s Requests under way.\n# TYPE %[1]s gauge\n%[1]s %d\n", "shoal_s3_requests_in_flight", m.inFlight.Load())
}

// Probe checks that the metaserver answers, for /readyz, and must be called every second. It uses statfs, which mounts
// never cache, so it blocks while the metaserver is unreachable.
func (m *Monitor) Probe() error {
	err := cmp.Or(files.Statfs(&unix.Statfs_t{}), store.CheckFormat())
	if now := time.Now(); err == nil {
		m.answered.Store(&now)
	}
	return err
}

func (m *Monitor) readiness(w http.ResponseWriter, _ *http.Request) {
	switch answered := m.answered.Load(); {
	case m.draining.Load():
		http.Error(w, "stopping", http.StatusServiceUnavailable)
	case answered == nil || time.Since(*answered) > 5*time.Second:
		http.Error(w, "the metaserver does not answer", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ok")
	}
}

// Listen serves /metrics, /livez and /readyz until the process exits.
func (m *Monitor) Listen(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("%w: choose another address with --http", err)
	}
	pages := http.NewServeMux()
	pages.HandleFunc("GET /metrics", m.metrics)
	pages.HandleFunc("GET /readyz", m.readiness)
	pages.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	go (&http.Server{Handler: pages, ReadTimeout: time.Minute, WriteTimeout: time.Minute}).Serve(listener)
	return nil
}
