package meilisearch

import (
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// language is the setting of an index that names the language of its text.
const language = "language"

// locales pairs each ISO 639-1 code that Meilisearch knows with the ISO 639-3 code that it reports.
const locales = `af:afr ak:aka am:amh ar:ara az:aze be:bel bg:bul bn:ben ca:cat cs:ces da:dan de:deu el:ell en:eng eo:epo es:spa et:est
	fa:pes fi:fin fr:fra gu:guj he:heb hi:hin hr:hrv hu:hun hy:hye id:ind it:ita ja:jpn jv:jav ka:kat km:khm kn:kan ko:kor la:lat
	lt:lit lv:lav mk:mkd ml:mal mr:mar my:mya nb:nob no:nob ne:nep nl:nld or:ori pa:pan pl:pol pt:por ro:ron ru:rus si:sin sk:slk
	sl:slv sn:sna sr:srp sv:swe ta:tam te:tel th:tha tk:tuk tl:tgl tr:tur uk:ukr ur:urd uz:uzb vi:vie yi:yid zh:zho zh:cmn zu:zul`

var validLanguage = regexp.MustCompile(`^[a-z]{2}$`)

// localeOf returns the locale for a value of the setting, or "" if Meilisearch has none.
func localeOf(setting string) (string, error) {
	code := strings.ToLower(setting)
	if !validLanguage.MatchString(code) {
		return "", status.Errorf(codes.InvalidArgument, "language is %.40q: use an ISO 639-1 code, such as en", setting)
	}
	for pair := range strings.FieldsSeq(locales) {
		if locale, found := strings.CutPrefix(pair, code+":"); found {
			return locale, nil
		}
	}
	return "", nil
}

// localizedAttributes is a rule in the setting of that name.
type localizedAttributes struct {
	Patterns []string `json:"attributePatterns"`
	Locales  []string `json:"locales"`
}

// languageOf returns the value of the setting, or "" unless all attributes have one locale.
func languageOf(rules []localizedAttributes) string {
	if len(rules) != 1 || strings.Join(rules[0].Patterns, ",") != "*" {
		return ""
	}
	for pair := range strings.FieldsSeq(locales) {
		if code, found := strings.CutSuffix(pair, ":"+strings.Join(rules[0].Locales, ",")); found {
			return code
		}
	}
	return ""
}
