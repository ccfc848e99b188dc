package shoal

// #include <stdint.h>
import "C"

import "time"

func fromNanoseconds(ns C.int64_t) time.Time      { return time.Unix(0, int64(ns)) }
func fromSeconds(seconds C.int64_t) time.Duration { return time.Duration(seconds) * time.Second }

// toNanoseconds gives the nearest time that the library takes; 0, which is "not given", only for the zero Time.
func toNanoseconds(t time.Time) C.int64_t {
	if t.IsZero() {
		return 0
	}
	if ns := t.Sub(time.Unix(0, 0)); ns > 0 { // which saturates, unlike UnixNano
		return C.int64_t(ns)
	}
	return 1
}

// wholeSeconds refuses what would change its meaning in seconds, such as a number without a unit.
func wholeSeconds(durations ...time.Duration) error {
	for _, d := range durations {
		if d < 0 || d%time.Second != 0 {
			return invalid(d.String() + " is not a positive whole number of seconds")
		}
	}
	return nil
}
