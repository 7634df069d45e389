//! The pages and the tag summaries of skip indexes, behind their checksums and their compression.

use clew_block::{IndexedBlock, SkipIndexLayout, SkipIndexPage, SkipIndexWriter, TagSummary};

fn layouts() -> [SkipIndexLayout; 2] {
    [SkipIndexLayout::of_traces(7, 1), SkipIndexLayout::of_values(7, 1, 1)]
}

fn write_page(writer: &mut SkipIndexWriter) -> Vec<u8> {
    writer.write_pages(1).unwrap().unwrap()
}

pub(crate) fn check_page(data: &[u8]) {
    let bytes = [data, &crc32c::crc32c(data).to_le_bytes()].concat();
    for layout in layouts() {
        let Ok(page) = SkipIndexPage::parse(layout, 0, &bytes) else { continue };
        let blocks = page.blocks().iter().map(|block| (*block, Vec::new()));
        let mut writer = SkipIndexWriter::new(layout, blocks.collect()).unwrap();
        if let (Ok(found), Ok(())) = (page.look_up(&[3]), writer.add_page(&page)) {
            let merged = SkipIndexPage::parse(layout, 0, &write_page(&mut writer)).unwrap();
            assert_eq!(merged.look_up(&[3]).unwrap().is_empty(), found.is_empty());
        }
    }
}

pub(crate) fn page_seeds() -> Vec<Vec<u8>> {
    let seed = |layout| {
        let blocks = vec![(IndexedBlock::new(1), vec![3, 900]), (IndexedBlock::new(2), vec![3, 5])];
        let page = write_page(&mut SkipIndexWriter::new(layout, blocks).unwrap());
        page[..page.len() - size_of::<u32>()].to_vec()
    };
    layouts().map(seed).into()
}

fn frame(raw: &[u8]) -> Vec<u8> {
    let packed = zstd::bulk::compress(raw, 1).unwrap();
    let [length, raw_length] = [packed.len(), raw.len()].map(|it| u32::try_from(it).unwrap());
    let header = [length, raw_length, crc32c::crc32c(&packed)].map(u32::to_le_bytes);
    [header.as_flattened(), &packed].concat()
}

/// The first byte is the length of the directory. The values of a field follow it.
pub(crate) fn check_tag_summary(data: &[u8]) {
    let Some((length, rest)) = data.split_first() else { return };
    let Some((directory, values)) = rest.split_at_checked(usize::from(*length)) else { return };
    let Ok(summary) = TagSummary::parse(&[vec![1], frame(directory), frame(values)].concat())
    else {
        return;
    };
    let mut merged = TagSummary::default();
    merged.append(summary, |digest| digest % 2 == 1);
    assert_eq!(TagSummary::parse(&merged.encode().unwrap()).unwrap(), merged);
}

pub(crate) fn tag_summary_seeds() -> Vec<Vec<u8>> {
    let (blocks, runs) = ([&[2][..], &1u64.to_le_bytes(), &2u64.to_le_bytes()].concat(), [1, 0, 2]);
    let directory = [&blocks, &[1, 1, 1, b'a'][..], &runs, &[1]].concat();
    let length = u8::try_from(directory.len()).unwrap();
    vec![[&[length], &directory[..], &[1, 2, 0x10, b'x'], &runs].concat()]
}
