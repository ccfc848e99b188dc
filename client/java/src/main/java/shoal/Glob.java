package shoal;

import java.util.regex.PatternSyntaxException;

/** The patterns of {@link java.nio.file.FileSystem#getPathMatcher} as regular expressions. */
final class Glob {
    private final String glob;
    private final StringBuilder regex = new StringBuilder();
    private int at;

    private Glob(String glob) {
        this.glob = glob;
    }

    static String toRegex(String glob) {
        return new Glob(glob).translate();
    }

    private String translate() {
        boolean group = false;
        while (at < glob.length()) {
            char c = glob.charAt(at++);
            switch (c) {
                case '\\' -> literal(escaped());
                case '?' -> regex.append("[^/]");
                case '[' -> characters();
                case '*' -> {
                    boolean crosses = at < glob.length() && glob.charAt(at) == '*';
                    regex.append(crosses ? ".*" : "[^/]*");
                    at += crosses ? 1 : 0;
                }
                case '{' -> {
                    if (group) {
                        throw new PatternSyntaxException("groups can't be nested", glob, at - 1);
                    }
                    group = true;
                    regex.append("(?:");
                }
                case '}' -> {
                    if (group) {
                        regex.append(')');
                    } else {
                        literal(c);
                    }
                    group = false;
                }
                case ',' -> {
                    if (group) {
                        regex.append('|');
                    } else {
                        literal(c);
                    }
                }
                default -> literal(c);
            }
        }
        if (group) {
            throw new PatternSyntaxException("'}' is missing", glob, at - 1);
        }
        return regex.toString();
    }

    private char escaped() {
        if (at == glob.length()) {
            throw new PatternSyntaxException("nothing follows the last '\\'", glob, at - 1);
        }
        return glob.charAt(at++);
    }

    private void literal(char c) {
        if ("\\.[]{}()<>*+-=!?^$|&#~".indexOf(c) >= 0) {
            regex.append('\\');
        }
        regex.append(c);
    }

    /** Translates a class such as [a-z] or [!a-z]. Within it only '-' is special, and it never matches '/'. */
    private void characters() {
        int begin = at - 1;
        regex.append("[[^/]&&[");
        if (at < glob.length() && glob.charAt(at) == '!') {
            regex.append('^');
            at++;
        }
        char last = 0;
        for (boolean first = true;; first = false) {
            if (at == glob.length()) {
                throw new PatternSyntaxException("']' is missing", glob, begin);
            }
            char c = glob.charAt(at++);
            if (c == ']') {
                if (first) {
                    throw new PatternSyntaxException("nothing is between '[' and ']'", glob, begin);
                }
                break;
            }
            if (c == '/') {
                throw new PatternSyntaxException("'/' can't be between '[' and ']'", glob, at - 1);
            }
            boolean range = c == '-' && !first && at < glob.length() && glob.charAt(at) != ']';
            if (range) {
                if (glob.charAt(at) < last) {
                    throw new PatternSyntaxException("the range is empty", glob, at - 2);
                }
                regex.append('-');
            } else {
                literal(c);
            }
            last = c;
        }
        regex.append("]]");
    }
}
