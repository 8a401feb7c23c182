"""The users that Apache Kafka makes of certificates. principal_names_test.py checks these tables against both brokers."""

# The subject as `openssl req -subj` takes it, and the name under DEFAULT.
SUBJECTS = {
    "/C=DE/ST=Berlin/L=Mitte/O=Example/OU=Payments/CN=shop": "CN=shop,OU=Payments,O=Example,L=Mitte,ST=Berlin,C=DE",
    "/CN=shop/O=Example": "O=Example,CN=shop",
    "/DC=com/DC=example/street=Main 1/UID=u1": "UID=u1,STREET=Main 1,DC=example,DC=com",
    "/CN=shop/emailAddress=a@b.c": "1.2.840.113549.1.9.1=#16056140622e63,CN=shop",
    "/serialNumber=42/SN=Öz/title=Dr": "2.5.4.12=#0c024472,2.5.4.4=#0c03c3967a,2.5.4.5=#13023432",
    "/O=Example/OU=bb+CN=a+UID=c": "CN=a+OU=bb+UID=c,O=Example",
    r'/CN=a,b\+c"d\\e<f>g;h=i#j\/k': r'CN=a\,b\+c\"d\\e\<f\>g\;h\=i\#j/k',
    "/O=  a  b  /CN=#c": r"CN=\#c,O=\ \ a  b\ \ ",
    "/CN=  ": r"CN=\ \ ",
    "/O=Müller/CN=名前😀": "CN=名前😀,O=Müller",
    "/CN=\ra\tb\nc": "CN=\\\ra\tb\nc",
}
# OpenSSL's masks for PrintableString, T61String and BMPString, each with a common name.
STRING_TYPES = [("MASK:0x2", "a b"), ("MASK:0x4", "a_b")]
# Java 17 garbles these, because it takes their bytes for UTF-8. Java 25 decodes them.
LEGACY_STRING_TYPES = [("MASK:0x4", "Müller"), ("MASK:0x800", "Müller 名")]

SERVICE = "/O=Example/OU=ServiceUsers/CN=Shop"
# The rules, the subject, and the user or None.
MAPPINGS: list[tuple[str, str, str | None]] = [
    (r"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", SERVICE, "Shop"),
    (r"RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L", SERVICE, "shop@serviceusers"),
    (r"RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U", SERVICE, "SHOP"),
    (" ,RULE:^CN=x$/x/ ,\n,RULE:^CN=(\\w{1,9}),.*/$1/,DEFAULT,", SERVICE, "Shop"),
    (r"RULE:^CN=x$/x/L,DEFAULT,RULE:.*/y/", SERVICE, "CN=Shop,OU=ServiceUsers,O=Example"),
    (r"RULE:CN=(\w+)/$1/", SERVICE, None),
    (r"RULE:(?i)^cn=(?<name>[^,]+),.*$/${name}\$\/\\/", SERVICE, "Shop$/\\"),
    (r"RULE:^CN=a\\,b\/(.)$/$1/", r"/CN=a,b\/ü", "ü"),
    (r"RULE:^\QCN=[\E([]\w-]+)$/$1/", "/CN=[a-]", "a-]"),
    (r"RULE:^CN=(\w+)(,(\w+)=\w+)*$/$1$2/", SERVICE, "Shop,O=Example"),
    # A rule must match the whole subject, but then replaces whatever a search finds.
    (r"RULE:CN=(.*?)/$1!/", "/CN=shop", "!shop"),
    (r"RULE:(.*)/<$1>/", "/CN=shop", "<CN=shop><>"),
    (r"RULE:.*?/-/", "/CN=ü", "-C-N-=-ü-"),
    (r"RULE:^CN=(x)?(.*)$/$1$2$0/", "/CN=a", "aCN=a"),
    (r"RULE:^CN=(.)$/$12$01$4/", "/CN=a", "a2a$4"),
    (r"RULE:^CN=(.)(.)(.)(.)(.)(.)(.)(.)(.)(.)$/$10$11/", "/CN=abcdefghij", "ja1"),
    (r"RULE:^CN=(.*)$/$1/L", "/CN=MÜLLER İI Ж", "müller i\u0307i ж"),
    (r"RULE:^CN=(.*)$/$1/U", "/CN=straße ÿ名", "STRASSE Ÿ名"),
]
# Kafka refuses these at its start, or at each login of /CN=a. Each has the cause that MortarMQ names.
INVALID_RULES = {
    "default": "neither DEFAULT nor RULE",
    "DEFAULT/L": "text follows its end",
    "RULE:^CN=(.*)$": "no / ends its pattern",
    "RULE:^CN=(.*)$/$1": "no / ends its replacement",
    "RULE:^CN=(.*)$/$1/LU": "text follows its end",
    "RULE:^CN=(.*)$/$1/l": "text follows its end",
    "RULE:^CN=(.*)$/$1/ DEFAULT": "commas separate rules",
    "RULE:^CN=(.*$/$1/": "the pattern is invalid",
    "RULE:^CN=.*$/$1/": "the pattern has no group 1",
    "RULE:^CN=(.*)$/$2$3/": "the pattern has no group 3",
    "RULE:^CN=(.*)$/$1$/": "no group follows a $",
    "RULE:^CN=(.*)$/${a}/": "names a group that the pattern lacks",
    " , ": "it has no rule",
}
# Kafka takes these patterns, and RE2 lacks them or would give them another meaning.
UNSUPPORTED_PATTERNS = ["(?!x).*", "(?<=x).*", "(?>.*)", r"(.)\1", ".*+", "[a-z&&[^b]]", "[[:alpha:]]", r"\bCN.*", r"\p{Alpha}", "(?U).*", "(?i)ü", r"\v",
                        "(a*)+", "(?:a|){2}", "(?:(.)=)*"]
# Kafka maps these subjects, and MortarMQ might give them another name.
UNSUPPORTED_SUBJECTS = [("RULE:^CN=(.*)$/$1/,DEFAULT", "/CN=a\rb", "U+000D"), ("RULE:(?i)^CN=k$/k/,DEFAULT", "/CN=\u212a", "U+212A"),
                        ("RULE:^CN=(.*)$/$1/L", "/CN=ΟΔΟΣ", "U+03A3"), ("RULE:^CN=(.*)$/$1/U", "/CN=\ufb01", "U+FB01")]
