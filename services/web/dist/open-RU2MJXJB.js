import{a}from"./chunk-5GIWA62D.js";import"./chunk-ULIFLHT6.js";import"./chunk-QC5WRIFL.js";import"./chunk-TKGPGGPX.js";import"./chunk-SQE76S5B.js";export{a as open};
