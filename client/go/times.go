package shoal

// #include <stdint.h>
import "C"

import "time"

func fromNanoseconds(ns C.int64_t) time.Time      { return time.Unix(0, int64(ns)) }
func fromSeconds(seconds C.int64_t) time.Duration { return time.Duration(seconds) * time.Second }

// toNanoseconds converts t to Unix nanoseconds, clamped to the positive int64 range. Only the zero Time gives 0, which
// the library reads as "not given".
func toNanoseconds(t time.Time) C.int64_t {
	if t.IsZero() {
		return 0
	}
	if ns := t.Sub(time.Unix(0, 0)); ns > 0 { // Sub saturates, unlike UnixNano
		return C.int64_t(ns)
	}
	return 1
}

// wholeSeconds rejects durations that are negative or not whole seconds, such as a bare 30, which means 30 ns.
func wholeSeconds(durations ...time.Duration) error {
	for _, d := range durations {
		if d < 0 || d%time.Second != 0 {
			return invalid(d.String() + " is not a positive whole number of seconds")
		}
	}
	return nil
}
