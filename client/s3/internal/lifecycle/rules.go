// Package lifecycle parses the lifecycle rules of buckets, and computes when objects expire and multipart uploads are
// aborted.
package lifecycle

import (
	"strings"
	"time"
)

// Rule is an enabled lifecycle rule. Days and AbortDays are 0 if the rule does not set them.
type Rule struct {
	ID, Prefix      string
	Days, AbortDays int64
	Date            time.Time

	tags         map[string]string
	above, below int64 // exclusive bounds on the object's size, in bytes
}

// Expires tells whether the rule removes objects.
func (r *Rule) Expires() bool { return r.Days > 0 || !r.Date.IsZero() }

func (r *Rule) matches(key string, size int64, tags map[string]string) bool {
	if !strings.HasPrefix(key, r.Prefix) || size <= r.above || size >= r.below {
		return false
	}
	for name, wanted := range r.tags {
		if value, found := tags[name]; !found || value != wanted {
			return false
		}
	}
	return true
}

// Rules holds the enabled lifecycle rules of one bucket. It is immutable.
type Rules struct {
	Enabled []Rule
	Day     time.Duration // the length of a day in the rules; a whole number of seconds
}

// Due is the time at which a lifecycle rule acts, with that rule. The zero value means never.
type Due struct {
	Time time.Time
	Rule *Rule
}

// HasCome reports whether the due time has been reached. It is false for the zero Due, which means never.
func (d Due) HasCome(now time.Time) bool { return d.Rule != nil && !d.Time.After(now) }

func (d *Due) advance(to time.Time, rule *Rule) {
	if d.Rule == nil || to.Before(d.Time) {
		*d = Due{to, rule}
	}
}

// after returns since plus the given days, rounded up to the next midnight UTC, as S3 does.
func (r Rules) after(since time.Time, days int64) time.Time {
	day := int64(r.Day / time.Second)
	return time.Unix((since.Unix()/day+days+1)*day, 0)
}

// Expiry returns the earliest time at which a rule removes the object. It calls since, which gives the start of the
// object's age, only if a matching rule counts days.
func (r Rules) Expiry(key string, size int64, tags map[string]string, since func() time.Time) (due Due) {
	for i := range r.Enabled {
		switch rule := &r.Enabled[i]; {
		case !rule.Expires() || !rule.matches(key, size, tags):
		case rule.Days > 0:
			due.advance(r.after(since(), rule.Days), rule)
		default:
			due.advance(rule.Date, rule)
		}
	}
	return due
}

// Abort returns the earliest time at which a rule aborts a multipart upload of key that started at began.
func (r Rules) Abort(key string, began time.Time) (due Due) {
	for i := range r.Enabled {
		if rule := &r.Enabled[i]; rule.AbortDays > 0 && strings.HasPrefix(key, rule.Prefix) {
			due.advance(r.after(began, rule.AbortDays), rule)
		}
	}
	return due
}
