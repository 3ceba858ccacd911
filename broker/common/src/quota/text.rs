//! Format of quotas in ZooKeeper, as Java writes it: names of users, clients and addresses as URLs have them, and
//! numbers. Mirrors org.apache.kafka.common.utils.Sanitizer and Double.toString.

pub use proto_status::http::decode;

pub use crate::names::encode;

/// A number as Java prints it.
pub fn format_double(value: f64) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    if value != 0.0 && !(1e-3..1e7).contains(&value.abs()) && !value.is_nan() {
        let text = format!("{value:E}");
        return match text.split_once('E') {
            Some((digits, power)) if !digits.contains('.') => format!("{digits}.0E{power}"),
            _ => text,
        };
    }
    format!("{value:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The middle ones are from Java's SanitizerTest.
    #[test]
    fn names_are_encoded_as_in_java() {
        for (name, encoded) in [
            ("plain-1.2_3", "plain-1.2_3"),
            ("a b*c+d", "a%20b%2Ac%2Bd"),
            (
                "CN=Some characters !@#$%&*()_-+=';:,/~",
                "CN%3DSome%20characters%20%21%40%23%24%25%26%2A%28%29_-%2B%3D%27%3B%3A%2C%2F%7E",
            ),
            ("ä", "%C3%A4"),
            ("<default>", "%3Cdefault%3E"),
        ] {
            assert_eq!(encode(name), encoded);
            assert_eq!(decode(encoded), name);
        }
        assert_eq!(decode("a+b%zz%"), "a b%zz%");
    }

    #[test]
    fn numbers_look_as_in_java() {
        for (value, text) in [
            (1024.0, "1024.0"),
            (1e7, "1.0E7"),
            (10_485_760.0, "1.048576E7"),
            (0.5, "0.5"),
            (0.0001, "1.0E-4"),
            (0.0, "0.0"),
            (f64::INFINITY, "Infinity"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(format_double(value), text);
        }
    }
}
