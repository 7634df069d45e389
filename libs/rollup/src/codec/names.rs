//! The names of series. Series are sorted, so each is written as the difference to the previous
//! one.

use std::sync::Arc;

use clew_model::wire::put_varint;
use hashbrown::{HashMap, HashSet};

use super::{Damaged, Input};
use crate::{Class, Connection, Families, Family, Series, Service, Side};

/// Written instead of the number of a family for [`Series::Other`].
const OTHER: u64 = 255;

const UNKNOWN: Damaged = Damaged("unknown kind of series");

/// Adds the strings, and then the series with numbers for their strings, both sorted. Returns the
/// position of each series.
pub(super) fn put_names(out: &mut Vec<u8>, series: &[Series]) -> Vec<u64> {
    let distinct: HashSet<&str> = series.iter().flat_map(texts_of).map(|text| &**text).collect();
    let mut texts: Vec<&str> = distinct.into_iter().collect();
    texts.sort_unstable();
    put_varint(out, texts.len() as u64);
    for text in &texts {
        put_varint(out, text.len() as u64);
        out.extend_from_slice(text.as_bytes());
    }
    let texts: HashMap<&str, u64> = texts.into_iter().zip(0..).collect();
    let fields = series.iter().map(|series| fields_of(series, &texts));
    let mut sorted: Vec<(Vec<u64>, usize)> = fields.zip(0..).collect();
    sorted.sort_unstable();
    put_varint(out, series.len() as u64);
    let (mut before, mut positions) = (Vec::new(), vec![0; series.len()]);
    for ((fields, at), position) in sorted.into_iter().zip(0..) {
        let same = fields.iter().zip(&before).take_while(|(field, before)| field == before).count();
        put_varint(out, same as u64);
        fields[same..].iter().for_each(|field| put_varint(out, *field));
        (before, positions[at]) = (fields, position);
    }
    positions
}

/// Reads the series of [`put_names`]. Those of other families are `None`, except for overflow
/// series.
pub(super) fn read_series(
    input: &mut Input<'_>,
    texts: &[Arc<str>],
    families: Families,
) -> Result<Vec<Option<Series>>, Damaged> {
    let count = input.count()?;
    let mut fields = Vec::new();
    let read = |_| {
        let same = input.number()?;
        if fields.len() as u64 <= same && same > 0 {
            return Err(Damaged("duplicate series"));
        }
        fields.truncate(usize::try_from(same).unwrap_or_default());
        if fields.is_empty() {
            fields.push(input.number()?);
        }
        let kind = fields[0];
        while fields.len() < count_fields(kind)? {
            fields.push(input.number()?);
        }
        let is_it = |family: Family| u64::from(family.number()) == kind && families.has(family);
        let is_wanted = kind == OTHER || Family::ALL.into_iter().any(is_it);
        is_wanted.then(|| Fields { fields: &fields[1..], texts }.series(kind)).transpose()
    };
    (0..count).map(read).collect()
}

/// The strings of a series, in the order in which they are written.
fn texts_of(series: &Series) -> Vec<&Arc<str>> {
    match series {
        Series::Operation { service, name, .. } => vec![&service.name, &service.namespace, name],
        Series::Call { client, server, .. } => {
            vec![&client.name, &client.namespace, &server.name, &server.namespace]
        }
        Series::Request(class) => vec![&class.service, &class.operation],
        Series::Own { class, service, operation } => {
            vec![&class.service, &class.operation, &service.name, &service.namespace, operation]
        }
        Series::Gap { class, client, server, operation } => vec![
            &class.service,
            &class.operation,
            &client.name,
            &client.namespace,
            &server.name,
            &server.namespace,
            operation,
        ],
        Series::Other(_) => Vec::new(),
    }
}

/// A series as numbers. The first determines the meaning of the others.
fn fields_of(series: &Series, texts: &HashMap<&str, u64>) -> Vec<u64> {
    let mut fields = vec![match series {
        Series::Other(_) => OTHER,
        series => u64::from(series.family().number()),
    }];
    let names = texts_of(series).into_iter();
    fields.extend(names.map(|text| texts.get(&**text).copied().unwrap_or_default()));
    match series {
        Series::Operation { kind, status, .. } => {
            fields.extend([u64::from(*kind), u64::from(*status)]);
        }
        Series::Call { connection, side, .. } => {
            fields.extend([connection.number(), u64::from(*side == Side::Server)]);
        }
        Series::Other(family) => fields.push(u64::from(family.number())),
        Series::Request(_) | Series::Own { .. } | Series::Gap { .. } => {}
    }
    fields
}

/// Number of fields of a series, including the first.
const fn count_fields(kind: u64) -> Result<usize, Damaged> {
    Ok(match kind {
        0 | 3 => 6,
        1 => 7,
        2 => 3,
        4 => 8,
        OTHER => 2,
        _ => return Err(UNKNOWN),
    })
}

/// The remaining fields of a series.
struct Fields<'a> {
    fields: &'a [u64],
    texts: &'a [Arc<str>],
}

impl Fields<'_> {
    fn series(mut self, kind: u64) -> Result<Series, Damaged> {
        Ok(match kind {
            0 => Series::Operation {
                service: self.service()?,
                name: self.text()?,
                kind: self.byte()?,
                status: self.byte()?,
            },
            1 => Series::Call {
                client: self.service()?,
                server: self.service()?,
                connection: Connection::numbered(self.number())
                    .ok_or(Damaged("unknown kind of connection"))?,
                side: if self.number() == 0 { Side::Client } else { Side::Server },
            },
            2 => Series::Request(self.class()?),
            3 => Series::Own {
                class: self.class()?,
                service: self.service()?,
                operation: self.text()?,
            },
            4 => Series::Gap {
                class: self.class()?,
                client: self.service()?,
                server: self.service()?,
                operation: self.text()?,
            },
            _ => {
                let number = self.number();
                let is_it = |family: &Family| u64::from(family.number()) == number;
                Series::Other(Family::ALL.into_iter().find(is_it).ok_or(UNKNOWN)?)
            }
        })
    }

    fn number(&mut self) -> u64 {
        let (first, rest) = self.fields.split_first().unwrap_or((&0, &[]));
        self.fields = rest;
        *first
    }

    fn byte(&mut self) -> Result<u8, Damaged> {
        u8::try_from(self.number()).map_err(|_| Damaged("unknown kind of span"))
    }

    fn text(&mut self) -> Result<Arc<str>, Damaged> {
        let number = usize::try_from(self.number()).ok();
        let text = number.and_then(|number| self.texts.get(number));
        text.cloned().ok_or(Damaged("it refers to a missing string"))
    }

    fn service(&mut self) -> Result<Service, Damaged> {
        Ok(Service { name: self.text()?, namespace: self.text()? })
    }

    fn class(&mut self) -> Result<Class, Damaged> {
        Ok(Class { service: self.text()?, operation: self.text()? })
    }
}
