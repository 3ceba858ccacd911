# Makes a manual page of a Markdown file, as far as ours go: headings, lists, tables, code, links.
#   awk -v name=zookeeper -v about='ZooKeeper server' -v version=1.0 -v pages='zookeeper kafka' -f man.awk zookeeper.md
BEGIN {
  printf ".TH %s 8 \"\" \"%s\"\n.nh\n.ad l\n", toupper(name), version
  printf ".SH NAME\n%s \\- %s\n.SH DESCRIPTION\n", escaped(name), about
}

# What troff would read as its own.
function escaped(text) {
  gsub(/\\/, "\\e", text)
  gsub(/-/, "\\-", text)
  return text
}

# Code in bold, links without their targets.
function inline(text,   parts, count, i, out) {
  gsub(/\*\*/, "", text)
  while (match(text, /\[[^]]*\]\([^)]*\)/)) {
    out = substr(text, RSTART + 1, RLENGTH - 1)
    sub(/\].*/, "", out)
    text = substr(text, 1, RSTART - 1) out substr(text, RSTART + RLENGTH)
  }
  count = split(escaped(text), parts, "`")
  out = parts[1]
  for (i = 2; i <= count; i++) out = out (i % 2 ? "\\fR" : "\\fB") parts[i]
  return out
}

function print_line(text) {
  if (text ~ /^[.']/) text = "\\&" text
  print text
}

# Ends the paragraph or the code before. A paragraph is put together first, for a link may go over two lines.
function finish() {
  if (code) print ".fi\n.RE"
  if (paragraph != "") print_line(inline(paragraph))
  code = 0
  paragraph = ""
}

# The first cell is the term. Of more than two each follows the title of its column.
function row(line,   cells, count, i) {
  gsub(/\\\|/, "\001", line)
  gsub(/^\| *| *\|$/, "", line)
  count = split(line, cells, / *\| */)
  if (!in_table) {
    for (i = 1; i <= count; i++) title[i] = cells[i]
    in_table = 1
    return
  }
  if (line ~ /^[-| ]+$/) return
  print ".TP"
  for (i = 1; i <= count; i++) {
    if (cells[i] == "") continue
    gsub("\001", "|", cells[i])
    if (i > 2) print ".br"
    print_line(inline((count > 2 && title[i] != "" ? title[i] ": " : "") cells[i]))
  }
}

/^```/ {
  fenced = !fenced
  finish()
  if (fenced) print ".PP\n.RS 4\n.nf"
  code = fenced
  next
}
fenced { print_line(escaped($0)); next }
# Comments and pictures.
/^<!--|^!\[/ { next }
/^\|/ { finish(); row($0); next }
{ in_table = 0 }
/^$/ { if (!code) finish(); blank = 1; next }
/^# / { next }
/^##/ {
  finish()
  blank = 0
  heading = $0
  sub(/^#+ /, "", heading)
  print (/^###/ ? ".SS " inline(heading) : ".SH " toupper(inline(heading)))
  next
}
/^    / && (blank || code) {
  if (!code) print ".PP\n.RS 4\n.nf"
  else if (blank) print ""
  code = 1
  blank = 0
  print_line(escaped(substr($0, 5)))
  next
}
code { finish() }
/^ *- / { finish(); print ".IP \\(bu 2"; blank = 0; sub(/^ *- /, "") }
/^[0-9]+\. / { finish(); print ".IP " $1 " 4"; blank = 0; sub(/^[0-9]+\. /, "") }
{
  if (blank) print ".PP"
  blank = 0
  sub(/^ +/, "")
  paragraph = paragraph == "" ? $0 : paragraph " " $0
}
END {
  finish()
  print ".SH SEE ALSO"
  count = split(pages, others, " ")
  for (i = 1; i <= count; i++) if (others[i] != name) print ".BR " escaped(others[i]) " (8)"
}
