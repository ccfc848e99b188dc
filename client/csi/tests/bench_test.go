package tests

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Each round publishes a volume of 100,000 files twice: with a new fsGroup, which changes the group of every file, and
// then with the same fsGroup, which must take at most a second.
func BenchmarkPublishWithFSGroup(b *testing.B) {
	m := newMachine(b)
	id := m.create(m.claim("one", "")).String()
	request := m.use(id)
	target := m.publish(request)
	for i := range 100_000 {
		must(b, os.WriteFile(fmt.Sprint(target, "/", i), nil, 0o644))
	}
	m.unpublish(request)
	timed := func() float64 {
		start := time.Now()
		m.publish(request)
		defer m.unpublish(request)
		return time.Since(start).Seconds()
	}
	var first, again float64
	for group := 1000; b.Loop(); group++ {
		withGroup(request, strconv.Itoa(group))
		first, again = max(first, timed()), max(again, timed())
	}
	b.ReportMetric(first, "first-s")
	b.ReportMetric(again*1000, "again-ms")
	if again > 1 {
		b.Errorf("publishing for the same group took %.1f s", again)
	}
}

// Measures the memory of the node plugin, the supervisor and the mount's processes, with 100 volumes that are each read
// and written. It must not exceed 100 MiB. Each round publishes all volumes again, as the kubelet does.
func BenchmarkHundredVolumes(b *testing.B) {
	m := newMachine(b)
	var pods []func()
	for range 100 {
		request := m.use(m.filled(unique("volume")).String())
		pods = append(pods, func() {
			target := m.publish(request)
			must(b, os.WriteFile(target+"/copy", []byte(contents(b, target+"/file")), 0o644))
		})
	}
	for b.Loop() {
		for _, run := range pods {
			run()
		}
	}
	var total float64
	for _, pid := range append(m.plugin.processes(), m.supervisor.processes()...) {
		_, line, _ := strings.Cut(contents(b, fmt.Sprintf("/proc/%d/smaps_rollup", pid)), "\nPss:")
		var kib float64
		_, err := fmt.Sscan(line, &kib)
		must(b, err)
		total += kib / 1024
	}
	b.ReportMetric(total, "PSS-MiB")
	if total > 100 {
		b.Errorf("100 volumes take %.0f MiB", total)
	}
}
