//! What a visitor sees, whichever server it comes from: two tables, and whether they are live.
//!
//! The shared table has the keys `price/0` to `price/19`. The other has the visitor's own key, `NAME/0`. Each value starts with its
//! key and a version that rises with every write. bench/load/visitors/site.ts writes them. Both topics also have keys that
//! start with `retired/`, which were deleted before any visitor came.

use super::Ms;

pub const SHARED_ROWS: usize = 20;
pub const SHARED: usize = 0;
pub const OWN: usize = 1;

#[derive(Default)]
struct Table {
    /// The version of each row, or 0 if the row is absent.
    versions: Vec<u32>,
    /// The highest version that each row has had while the table was live.
    highest: Vec<u32>,
    /// The retired keys that have a value, which a stale table may show.
    retired: Vec<String>,
    is_live: bool,
}

pub struct Page {
    pub name: String,
    tables: [Table; 2],
    /// When a table stopped being live, if it has not recovered.
    stale_since_ms: Option<Ms>,
    /// The longest time for which the page was stale since `mark`, if it was at all.
    stale_max_ms: Option<Ms>,
}

impl Page {
    #[must_use]
    pub fn new(name: &str) -> Self {
        let table = |count| Table { versions: vec![0; count], highest: vec![0; count], ..Table::default() };
        Self { name: name.to_owned(), tables: [table(SHARED_ROWS), table(1)], stale_since_ms: None, stale_max_ms: None }
    }

    pub fn reset(&mut self, table: usize) {
        self.tables[table].versions.fill(0);
        self.tables[table].retired.clear();
    }

    /// Sets a row, or deletes it if there is no value.
    ///
    /// # Errors
    /// Returns a message if the row does not belong in this table.
    pub fn apply(&mut self, table: usize, key: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        let key = String::from_utf8_lossy(key);
        if table == SHARED && key.starts_with("retired/") {
            self.tables[table].retired.retain(|other| *other != key);
            self.tables[table].retired.extend(value.map(|_| key.into_owned()));
            return Ok(());
        }
        let prefix = if table == SHARED { "price" } else { &self.name };
        let index = key.strip_prefix(prefix).and_then(|rest| rest.strip_prefix('/')?.parse::<usize>().ok());
        let row = index.and_then(|index| self.tables[table].versions.get_mut(index));
        let row = row.ok_or_else(|| format!("has received the key {key} in table {table}"))?;
        let version_in = |value| str::from_utf8(value).ok()?.strip_prefix(&*key)?.split(' ').nth(1)?.parse().ok();
        *row = value.map_or(Some(0), version_in).ok_or_else(|| format!("has received another key's value for {key}"))?;
        Ok(())
    }

    /// # Errors
    /// Returns a message if the table shows a retired key, or an older version than it has shown before.
    pub fn set_live(&mut self, table: usize, now_ms: Ms) -> Result<(), String> {
        self.tables[table].is_live = true;
        if self.is_live() {
            self.stale_max_ms = self.stale_max_ms(now_ms);
            self.stale_since_ms = None;
        }
        let Table { versions, highest, retired, .. } = &mut self.tables[table];
        if let Some(key) = retired.first() {
            return Err(format!("shows the deleted key {key} while live"));
        }
        for (index, (&version, highest)) in versions.iter().zip(highest).enumerate() {
            if version != 0 && version < *highest {
                return Err(format!("row {index} of table {table} went back from version {highest} to {version} while live"));
            }
            *highest = version.max(*highest);
        }
        Ok(())
    }

    pub fn set_stale(&mut self, table: usize, now_ms: Ms) {
        if self.is_live() {
            self.stale_since_ms = Some(now_ms);
        }
        self.tables[table].is_live = false;
    }

    pub fn set_all_stale(&mut self, now_ms: Ms) {
        self.set_stale(SHARED, now_ms);
        self.set_stale(OWN, now_ms);
    }

    #[must_use]
    pub fn is_live(&self) -> bool {
        self.tables.iter().all(|table| table.is_live)
    }

    #[must_use]
    pub fn shows(&self, shared: &[u32], own: u32) -> bool {
        self.tables[SHARED].versions == shared && self.tables[OWN].versions == [own]
    }

    pub fn mark(&mut self) {
        self.stale_max_ms = None;
    }

    #[must_use]
    pub fn stale_max_ms(&self, now_ms: Ms) -> Option<Ms> {
        self.stale_max_ms.max(self.stale_since_ms.map(|since_ms| now_ms - since_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_the_key_or_the_value_of_another_visitor() {
        let mut page = Page::new("v1");
        assert_eq!(page.apply(OWN, b"v1/0", Some(b"v1/0 7 x")), Ok(()));
        assert!(page.shows(&[0; SHARED_ROWS], 7));
        assert!(page.apply(OWN, b"v12/0", Some(b"v12/0 7 x")).is_err());
        assert!(page.apply(OWN, b"v2/0", None).is_err());
        assert!(page.apply(OWN, b"v1/0", Some(b"v2/0 7 x")).is_err());
        assert!(page.apply(SHARED, b"v1/0", Some(b"v1/0 7 x")).is_err());
    }

    #[test]
    fn only_a_stale_shared_table_may_show_a_retired_key() {
        let mut page = Page::new("v1");
        assert!(page.apply(OWN, b"retired/0", None).is_err());
        page.apply(SHARED, b"retired/0", Some(b"x")).unwrap();
        assert!(page.set_live(SHARED, 0).is_err());
        page.apply(SHARED, b"retired/0", None).unwrap();
        assert!(page.set_live(SHARED, 0).is_ok());
    }

    #[test]
    fn rejects_a_live_row_that_goes_back() {
        let mut page = Page::new("v1");
        page.apply(OWN, b"v1/0", Some(b"v1/0 7 x")).unwrap();
        page.set_live(OWN, 0).unwrap();
        page.apply(OWN, b"v1/0", Some(b"v1/0 6 x")).unwrap();
        assert!(page.set_live(OWN, 0).is_err());
    }

    #[test]
    fn is_stale_from_the_first_stale_table_until_both_are_live() {
        let mut page = Page::new("v1");
        page.set_live(SHARED, 1).and(page.set_live(OWN, 2)).unwrap();
        assert_eq!(page.stale_max_ms(5), None);
        page.set_stale(OWN, 10);
        page.set_all_stale(12);
        page.set_live(SHARED, 15).and(page.set_live(OWN, 17)).unwrap();
        assert_eq!(page.stale_max_ms(99), Some(7));
    }
}
